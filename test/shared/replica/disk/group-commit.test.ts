import { beforeEach, describe, expect, test, vi } from "vitest";
import { ExcusedTime } from "../../../../shared/replica/disk/excused-time.ts";
import type { QueuedWrite } from "../../../../shared/replica/disk/group-commit.ts";
import { GroupCommit } from "../../../../shared/replica/disk/group-commit.ts";
import type { LogStore } from "../../../../shared/storage/log-store.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { commandEntry, openLog } from "../../../support/virtual/entries.ts";
import { settled } from "../../../support/virtual/waiting.ts";
import { cluster } from "../../../support/virtual/world.ts";

let storage: CrashingStorage;
let log: LogStore;
let groupCommit: GroupCommit;
let written: number[];
let failures: unknown[];
const flushApplied = vi.fn();
/** The callbacks that complete the pending disk syncs, oldest first. */
let syncs: (() => void)[];

beforeEach(async () => {
  storage = new CrashingStorage({ delay: (done) => syncs.push(done) });
  syncs = [];
  written = [];
  failures = [];
  flushApplied.mockReset();
  log = openLog(storage);
  storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: null }));
  const opened = storage.sync();
  await completeSync();
  await opened;
  groupCommit = new GroupCommit(storage, log, {
    flushApplied,
    written: (number) => written.push(number),
    failed: (error) => failures.push(error),
    excused: new ExcusedTime(
      () => 0,
      () => 500,
      500,
    ),
  });
});

async function completeSync(): Promise<void> {
  syncs.shift()?.();
  await settled();
}

const write = (number: number, ...indexes: readonly number[]): QueuedWrite => ({
  number,
  entries: indexes.map((index) => commandEntry(index)),
});

describe("group commit", () => {
  test.each<[string, Partial<QueuedWrite>]>([
    ["a term", { hardState: { term: 2, votedFor: null } }],
    ["a vote", { hardState: { term: 1, votedFor: "B" } }],
    ["the leader's id", { leader: "B" }],
    ["an entry", write(1, 1)],
  ])("a write of only %s is reported after its sync", async (_, content) => {
    groupCommit.add({ ...write(1), ...content });
    groupCommit.start(10);
    await settled();
    expect(written).toEqual([]);
    await completeSync();
    expect([written, storage.unsynced]).toEqual([[1], 0]);
  });

  test("all writes that arrive during a sync share the next transaction and sync", async () => {
    const transactions = vi.spyOn(storage, "transactionSync");
    groupCommit.add(write(1, 1));
    groupCommit.start(10);
    for (let i = 2; i <= 100; i++) {
      groupCommit.add(write(i, i));
      groupCommit.start(10 + i);
    }
    expect(transactions).toHaveBeenCalledTimes(1);
    expect(log.lastIndex).toBe(1);
    await completeSync();
    expect(written).toEqual([1]);
    groupCommit.start(200);
    expect(transactions).toHaveBeenCalledTimes(2);
    expect(syncs).toHaveLength(1);
    expect(log.lastIndex).toBe(100);
    await completeSync();
    expect(written).toEqual([1, 100]);
    expect(groupCommit.groups).toBe(2);
    expect(storage.unsynced).toBe(0);
  });

  test("group commit writes terms and entries together, in the order in which they were added", () => {
    groupCommit.add({ number: 1, hardState: { term: 2, votedFor: "N" }, entries: [] });
    groupCommit.add({ number: 2, entries: [commandEntry(1, { term: 2 }), commandEntry(2, { term: 2 })] });
    groupCommit.add({
      number: 3,
      hardState: { term: 3, votedFor: null },
      entries: [commandEntry(2, { term: 3, ordinal: 1 })],
    });
    groupCommit.start(0);
    expect(log.hardState).toEqual({ term: 3, votedFor: null });
    expect([1, 2].map((index) => log.termAt(index))).toEqual([2, 3]);
  });

  test("group commit writes the log entries first and the applied state second, in one transaction", () => {
    flushApplied.mockImplementation(() => expect(log.lastIndex).toBe(1));
    groupCommit.add(write(1, 1));
    groupCommit.start(0);
    expect(flushApplied).toHaveBeenCalledTimes(1);
  });

  test("group commit measures a write's duration from its start until it is durable", async () => {
    expect(groupCommit.startedAt).toBe(null);
    groupCommit.add(write(1, 1));
    groupCommit.start(7);
    groupCommit.start(9);
    expect(groupCommit.startedAt).toBe(7);
    await completeSync();
    expect(groupCommit.startedAt).toBe(null);
  });
});

test("group commit does nothing when nothing is pending, unless it is forced", async () => {
  groupCommit.start(0);
  expect(syncs).toEqual([]);
  flushApplied.mockImplementation(() => storage.sql.exec("CREATE TABLE applied (x)"));
  groupCommit.start(0, true);
  await completeSync();
  expect(flushApplied).toHaveBeenCalledTimes(1);
  expect(written).toEqual([0]);
});

describe("a storage failure during group commit", () => {
  test("group commit writes nothing more after a failed transaction", async () => {
    storage.failNextWrite();
    groupCommit.add(write(1, 1));
    groupCommit.start(0);
    expect(failures).toMatchObject([{ code: "storage-failed" }]);
    groupCommit.add(write(2, 2));
    groupCommit.start(1);
    await settled();
    expect(failures).toHaveLength(1);
    expect(written).toEqual([]);
  });

  test("group commit writes nothing more after a failed sync", async () => {
    storage.failNextSync();
    groupCommit.add(write(1, 1));
    groupCommit.start(0);
    await completeSync();
    expect(failures).toMatchObject([{ code: "storage-failed" }]);
    groupCommit.add(write(2, 2));
    groupCommit.start(1);
    expect(written).toEqual([]);
    expect(failures).toHaveLength(1);
  });

  test("a failed state machine flush rolls back the entries of the same transaction", () => {
    flushApplied.mockImplementation(() => {
      throw new Error("no");
    });
    groupCommit.add(write(1, 1));
    groupCommit.start(0);
    expect(failures).toEqual([new Error("no")]);
    expect(storage.sql.exec("SELECT count(*) AS entries FROM entries").one()).toEqual({ entries: 0 });
  });
});

describe("group commit in a running node", () => {
  test("a leader writes 100 concurrent commands in at most three group commits", async () => {
    const world = await cluster();
    const { leader } = world;
    const groups = () => leader.node.metrics().find(({ name }) => name === "write_groups_total")?.value ?? 0;
    const before = groups();
    const commands = Array.from({ length: 100 }, (_, i) => leader.execute(`SET k${i}=1`));
    for (const one of commands) await world.answer(one);
    expect(groups() - before).toBeLessThanOrEqual(3);
  });

  test.each(["failNextWrite", "failNextSync"] as const)(
    "a node stops when its disk fails (%s)",
    async (fails) => {
      const world = await cluster();
      const [node] = world.followers;
      const waiting = node?.read({ timeoutMs: 10_000 });
      node?.storage[fails]();
      await world.answer(world.leader.execute("SET x=1"));
      await world.until(() => node?.fatal !== null);
      expect(node?.fatal).toMatchObject({ code: "storage-failed" });
      expect(waiting?.isPending).toBe(false);
      expect(node?.node.health()).toEqual({ healthy: false, reason: "this node has failed" });
      const late = node?.execute("SET y=1");
      await world.run(1);
      expect(late?.error).toMatchObject({ status: 503, details: { outcome: "none" } });
    },
  );
});
