import { expect, test, vi } from "vitest";
import type { RpcClient } from "../../../../shared/peers/rpc-client.ts";
import { DiskQuota } from "../../../../shared/replica/disk/disk-quota.ts";
import { fingerprintOf } from "../../../../shared/replica/log/entry-fingerprints.ts";
import type { NodeMessage, SnapshotRequest } from "../../../../shared/replica/messages.ts";
import type { Frame } from "../../../../shared/replica/snapshots/frames.ts";
import { FrameWriter, SNAPSHOT_FORMAT } from "../../../../shared/replica/snapshots/frames.ts";
import { MAX_PART_BYTES, SnapshotReceiver } from "../../../../shared/replica/snapshots/snapshot-receiver.ts";
import { ENTRY_COLUMNS } from "../../../../shared/storage/entry-row.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import { joinBytes } from "../../../../shared/util/join-bytes.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { noopEntry } from "../../../support/virtual/entries.ts";

/** A test driver that feeds a snapshot receiver part by part. */

class Reader {
  now = 0;
  hasStream = false;
  readonly problems: string[] = [];
  readonly storage = new CrashingStorage({});
  readonly log = LogStore.open(this.storage, { id: "F", mintStoreId: () => "store" });
  readonly raft = {
    snapshotFrom: null as string | null,
    termAt: (index: number) => this.log.termAt(index),
    untakenEntryAt: (index: number) => noopEntry(index, this.log.termAt(index)),
  };
  /** The free disk space. */
  free = 1e12;
  readonly #quota = new DiskQuota(() => ({ used: 0, quota: 1e9, free: this.free }));
  readonly #sent: NodeMessage[] = [];
  readonly #receiver: SnapshotReceiver;

  constructor() {
    const context = {
      id: "F",
      options: { storage: this.storage, stateMachine: {} },
      applier: { dropUnflushed() {} },
      raft: this.raft,
      members: { isGroup: false },
      log: this.log,
      diskQuota: this.#quota,
      clock: { now: () => this.now },
      reporter: {
        report: ({ problem }: { problem?: string }) => problem !== undefined && this.problems.push(problem),
      },
    };
    const rpc = {
      post: (message: NodeMessage) => this.#sent.push(message),
      getsReceiptsFrom: () => this.hasStream,
    };
    this.#receiver = new SnapshotReceiver(context as never, rpc as unknown as RpcClient);
  }

  /** Returns the receiver's current request, if there is one. */
  ask(): SnapshotRequest | undefined {
    this.#quota.poll(this.now);
    this.#receiver.poll(this.now);
    return this.#sent.shift() as SnapshotRequest | undefined;
  }

  /** Passes these frames to the receiver as the response to its last request, and writes them. */
  take(from: string, frames: readonly Frame[], isLast = false): void {
    const writer = new FrameWriter();
    const bytes = joinBytes(frames.map((frame) => writer.write(frame)));
    this.takePart(from, 0, bytes, isLast);
  }

  takePart(from: string, offset: number, bytes: Uint8Array, isLast = false): void {
    this.#receiver.take({ type: "SnapshotPart", from, to: "F", snapshot: 7, offset, bytes, isLast });
    this.write();
  }

  /** Answers each request from `bytes` as a leader without clients does, until none follows. Returns the offset reached. */
  takeUnwritten(bytes: Uint8Array): number {
    let end = 0;
    for (let request = this.ask(); request !== undefined; request = this.ask()) {
      const { to: from, offset, maxBytes } = request;
      end = Math.min(bytes.length, offset + maxBytes - 1);
      const part = { offset, bytes: bytes.subarray(offset, end), isLast: end === bytes.length };
      this.#receiver.take({ type: "SnapshotPart", from, to: "F", snapshot: 7, ...part });
    }
    return end;
  }

  /** Sets the free disk space so that `bytes` of a snapshot fit. */
  leaveSpaceFor(bytes: number): void {
    this.#quota.poll(this.now);
    this.free = this.#quota.lacking(this.free) + bytes;
  }

  write(): void {
    this.storage.transactionSync(() => this.#receiver.write());
  }

  /** Appends `count` entries to the receiver's log. */
  append(term: number, count: number): void {
    this.storage.transactionSync(() => {
      this.log.saveHardState({ term, votedFor: null });
      this.log.append(Array.from({ length: count }, (_, at) => noopEntry(at + 1, term)));
    });
  }

  get isComplete(): boolean {
    return this.#receiver.finish() !== null;
  }

  /** Installs the received snapshot, and returns the indexes that the log holds afterwards. */
  takeOver(): number[] {
    this.storage.transactionSync(this.#receiver.finish()!);
    return [...this.storage.sql.exec<{ idx: number }>("SELECT idx FROM entries ORDER BY idx")].map(
      ({ idx }) => idx,
    );
  }

  get entries(): number[] {
    const rows = this.storage.sql.exec<{ idx: number }>(
      "SELECT idx FROM raft_scratch_incoming_entries ORDER BY idx",
    );
    return rows.toArray().map(({ idx }) => idx);
  }
}

function head(start: number, applied: number, after = 0): Frame {
  return {
    kind: "head",
    head: { format: SNAPSHOT_FORMAT, start: { index: start, time: 0, commands: 0 }, applied, after },
  };
}

function entries(...indexes: number[]): Frame {
  const rows = indexes.map((index) => [index, 1, 1, 0, 0, 0, null, null, null, null, 0, new Uint8Array(0)]);
  return { kind: "rows", rows: { table: "entries", columns: ENTRY_COLUMNS.split(", "), rows } };
}

function end(index: number, term = 1, contained = index, tables = ["entries"]): Frame {
  return { kind: "end", end: { index, contained, term, clusterId: "cluster", tables } };
}

test("an interrupted snapshot transfer continues from a second sender, and skips an entry that it already has", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  expect(reader.ask()).toMatchObject({ to: "A", snapshot: 0, offset: 0, after: 0 });
  reader.take("A", [head(5, 8), entries(2, 6, 7)]);
  reader.raft.snapshotFrom = "B";
  expect(reader.ask()).toMatchObject({ to: "B", snapshot: 0, offset: 0, after: 7 });
  reader.take("B", [head(3, 9, 7), entries(7, 8, 9), end(9)], true);
  expect(reader.entries).toEqual([2, 6, 7, 8, 9]);
  expect(reader.isComplete).toBe(true);
});

test("a snapshot is not installed over a log that has caught up in another way during the transfer", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  reader.ask();
  reader.take("A", [head(0, 2), entries(1, 2), end(2)], true);
  expect(reader.isComplete).toBe(true);
  // The log now reaches beyond the snapshot. Entry 3 may have been acknowledged, so it must not be discarded.
  reader.append(1, 3);
  expect(reader.isComplete).toBe(false);
});

test.each([
  { laterMs: 0, isInstalled: false },
  { laterMs: 1, isInstalled: true },
])(
  "a snapshot replaces a log entry of the same index and term only if their timestamps or checksums differ: %o",
  ({ laterMs, isInstalled }) => {
    const reader = new Reader();
    reader.append(1, 3);
    reader.raft.snapshotFrom = "A";
    reader.ask();
    const own = fingerprintOf(noopEntry(2, 1));
    const fingerprint = { ...own, time: own.time! + laterMs };
    const last = { index: 2, contained: 2, term: 1, fingerprint, clusterId: "cluster", tables: ["entries"] };
    reader.take("A", [head(0, 2), entries(1, 2), { kind: "end", end: last }], true);
    expect(reader.isComplete).toBe(isInstalled);
  },
);

test("a snapshot replaces entries that were never committed", () => {
  const reader = new Reader();
  reader.append(1, 5);
  reader.raft.snapshotFrom = "A";
  reader.ask();
  reader.take("A", [head(2, 4), entries(2, 3, 4), end(4, 2)], true);
  expect(reader.takeOver()).toEqual([2, 3, 4]);
});

test("a snapshot transfer cannot be completed by a second sender whose state is older than the first sender's", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  reader.ask();
  // Sender A has compacted entry 4, because entry 20 overwrote the same key.
  reader.take("A", [head(5, 20), entries(2, 6)]);
  reader.raft.snapshotFrom = "B";
  reader.ask();
  reader.take("B", [head(3, 19, 6), entries(7, 19), end(19)], true);
  expect(reader.isComplete).toBe(false);
  expect(reader.problems).toEqual(["it is older than the entries that were read before"]);
  reader.now += 10_000;
  expect(reader.ask()).toMatchObject({ to: "B", after: 0 });
});

test("a snapshot that a second sender continues is not installed if it needs entries that the first sender left out", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  reader.ask();
  reader.take("A", [head(5, 8), entries(6)]);
  reader.raft.snapshotFrom = "B";
  reader.ask();
  // B's stored state ends at entry 3, so it needs entries 4 and 5, which A did not send.
  reader.take("B", [head(3, 9, 6), entries(7, 8, 9), end(9, 1, 3)], true);
  expect(reader.isComplete).toBe(false);
});

test("a late snapshot part is ignored if it continues a partial snapshot that the receiver has discarded", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  reader.ask();
  reader.take("A", [head(5, 20), entries(2, 6)]);
  reader.raft.snapshotFrom = "B";
  expect(reader.ask()).toMatchObject({ to: "B", after: 6 });
  // Meanwhile a leader sends ordinary entries, so the receiver discards the partial snapshot and later starts over.
  reader.raft.snapshotFrom = null;
  reader.append(1, 1);
  expect(reader.ask()).toBeUndefined();
  reader.write();
  reader.raft.snapshotFrom = "B";
  expect(reader.ask()).toMatchObject({ to: "B", after: 0 });
  reader.take("B", [head(5, 21, 6), entries(7, 21), end(21)], true);
  expect(reader.isComplete).toBe(false);
});

test.each<[string, Frame]>([
  ["table secrets", { kind: "rows", rows: { table: "secrets", columns: ["id"], rows: [[1]] } }],
  [
    "column colour in table entries",
    { kind: "rows", rows: { table: "entries", columns: ["colour"], rows: [] } },
  ],
  ["table sums", end(3, 1, 3, ["entries", "sums"])],
])(
  "a newer release's snapshot with %s does not stop the node, and is requested again only after a pause",
  (what, frame) => {
    const reader = new Reader();
    reader.raft.snapshotFrom = "A";
    reader.ask();
    reader.take("A", [head(1, 3), frame]);
    expect(reader.problems).toEqual([`it has what this release does not know, ${what}: upgrade this node`]);
    reader.now += 9_999;
    expect(reader.ask()).toBeUndefined();
    reader.now += 1;
    expect(reader.ask()).toMatchObject({ to: "A", snapshot: 0 });
  },
);

/** A snapshot of `count` entries of 10 kB, each in its own frame. */
function snapshotOf(count: number): Uint8Array {
  const writer = new FrameWriter();
  const frames = Array.from({ length: count }, (_, at): Frame => {
    const row = [at + 1, 1, 1, 0, 0, 0, null, null, null, null, 0, new Uint8Array(10_000)];
    return { kind: "rows", rows: { table: "entries", columns: ENTRY_COLUMNS.split(", "), rows: [row] } };
  });
  return joinBytes([head(0, count), ...frames, end(count)].map((frame) => writer.write(frame)));
}

test("parts are requested ahead of the writes, but only a few, and none after the last", {
  tags: "long",
}, () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  const bytes = snapshotOf(300);
  for (let written = 0; written < bytes.length;) {
    const reached = reader.takeUnwritten(bytes);
    expect(reached - written).toBeLessThan(3 * MAX_PART_BYTES);
    expect(reached).toBeGreaterThanOrEqual(Math.min(bytes.length, written + 2 * MAX_PART_BYTES));
    reader.write();
    written = reached;
  }
  expect(reader.takeOver()).toHaveLength(300);
});

const FAST = { hasStream: true, isBusy: false, partMs: 10, bytesPerMs: 1e9, space: 1e9 };

test.each([
  [1 << 20, "on a fast stream from an idle leader", FAST],
  [MAX_PART_BYTES, "without a stream", { ...FAST, hasStream: false }],
  [MAX_PART_BYTES, "from a busy leader", { ...FAST, isBusy: true }],
  [
    1 << 20,
    "from a busy leader in another region",
    { ...FAST, isBusy: true, partMs: 150, bytesPerMs: 12_500 },
  ],
  [MAX_PART_BYTES, "on a slow link", { ...FAST, partMs: 200, bytesPerMs: 2500 }],
  [32 << 10, "at 2 Mbit/s", { ...FAST, partMs: 200, bytesPerMs: 250 }],
  [MAX_PART_BYTES, "with little disk space", { ...FAST, space: 1 << 20 }],
])(
  "parts grow to %i bytes %s",
  { tags: "long" },
  (expected, _, { hasStream, isBusy, partMs, bytesPerMs, space }) => {
    const reader = Object.assign(new Reader(), { hasStream });
    reader.raft.snapshotFrom = "A";
    reader.leaveSpaceFor(space);
    const bytes = snapshotOf(330);
    const sizes: number[] = [];
    for (let turn = 0; turn < 20 && sizes.length < 8; turn++) {
      const request = reader.ask();
      reader.now += partMs;
      if (request === undefined) continue;
      const { offset, maxBytes } = request;
      sizes.push(maxBytes);
      reader.now += maxBytes / bytesPerMs;
      reader.takePart("A", offset, bytes.subarray(offset, offset + maxBytes - (isBusy ? 0 : 1)));
    }
    expect(sizes[7]).toBe(expected);
  },
);

test("a second sender continues after the written entries, and the first sender's late part is ignored", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  const bytes = snapshotOf(300);
  reader.takeUnwritten(bytes);
  reader.write();
  const written = reader.entries;
  const after = written.at(-1)!;
  const offset = reader.takeUnwritten(bytes);
  reader.raft.snapshotFrom = "B";
  expect(reader.ask()).toMatchObject({ to: "B", snapshot: 0, offset: 0, after });
  reader.takePart("A", offset, bytes.subarray(offset), true);
  expect(reader.isComplete).toBe(false);
  reader.take("B", [head(0, 301, after), entries(301), end(301)], true);
  expect(reader.takeOver()).toEqual([...written, 301]);
});

test("a damaged part also discards the unwritten parts before it", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  const bytes = snapshotOf(30);
  bytes[200_000]! ^= 1;
  reader.takeUnwritten(bytes);
  reader.write();
  expect(reader.problems).toEqual([expect.stringContaining("checksum")]);
  expect(reader.isComplete).toBe(false);
  reader.now += 10_000;
  expect(reader.ask()).toMatchObject({ snapshot: 0, offset: 0, after: 0 });
});

test("a part is requested only if the disk has space for it and for the unwritten parts", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  const bytes = snapshotOf(300);
  const written = reader.takeUnwritten(bytes);
  reader.leaveSpaceFor(1.5 * MAX_PART_BYTES);
  reader.write();
  expect(reader.takeUnwritten(bytes) - written).toBe(MAX_PART_BYTES - 1);
  expect(reader.problems).toHaveLength(1);
});

test("a table's definition is not looked up again for each frame", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  const bytes = snapshotOf(100);
  reader.takeUnwritten(bytes);
  reader.write();
  const exec = vi.spyOn(reader.storage.sql, "exec");
  expect(reader.takeUnwritten(bytes)).toBe(bytes.length);
  expect(exec).not.toHaveBeenCalled();
});

test("an unknown column is noticed after known rows of the same table", () => {
  const reader = new Reader();
  reader.raft.snapshotFrom = "A";
  reader.ask();
  const writer = new FrameWriter();
  const known = joinBytes([head(1, 3), entries(1)].map((frame) => writer.write(frame)));
  const unknown = writer.write({ kind: "rows", rows: { table: "entries", columns: ["colour"], rows: [] } });
  reader.takePart("A", 0, known);
  reader.takePart("A", known.length, unknown);
  expect(reader.problems).toEqual([expect.stringContaining("column colour in table entries")]);
});
