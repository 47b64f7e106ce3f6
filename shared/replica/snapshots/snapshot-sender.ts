import { probeReadId } from "../../raft/quiescence.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import type { RaftReader } from "../core.ts";
import { EntryFingerprints } from "../log/entry-fingerprints.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { SnapshotRequest } from "../messages.ts";
import type { Outbox } from "../neighbors.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import type { EventHandlers, Service } from "../services.ts";
import { EVERY_TURN, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import { endsOnlyCopy } from "../state-machine/table-copies.ts";
import { readSnapshot } from "./snapshot.ts";

interface SenderParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly tail: LogTail;
}

/** A snapshot transfer is dropped if the follower has requested no part for this long. */
const TIMEOUT_MS = 30_000;
/**
 * The shorter idle timeouts of a snapshot transfer when disk space is short: for a reachable follower, and for an
 * unreachable one.
 */
const PRESSED_TIMEOUT_MS = 5000;
const UNREACHABLE_TIMEOUT_MS = 500;
/**
 * How long a completely sent snapshot is remembered. Meanwhile the leader keeps the entries after it, which the follower
 * needs once it has installed the snapshot. The limits in compaction/log-retention.ts still apply.
 */
const START_TIMEOUT_MS = 600_000;
const MAX_BYTES = 1 << 20;
/** A leader counts as busy for this long after it has appended an entry or served a read. */
const BUSY_MS = 250;

/** A snapshot that a follower reads. */
interface Served {
  readonly number: number;
  readonly frames: Generator<Uint8Array, LogIndex>;
  /** The bytes generated from `offset` on. They are kept because the follower may request them again. */
  made: Uint8Array;
  offset: number;
  /** The snapshot's applied index; null until the snapshot is complete. */
  index: LogIndex | null;
  askedAt: number;
  /** `SnapshotSender.#activity` at the last request. */
  activity: number;
  busyUntil: number;
}

/** Sends snapshots to followers that need compacted entries. Each follower reads its own snapshot. */
export class SnapshotSender implements Service {
  pollAt: number = NEVER;
  readonly on: EventHandlers = {
    SnapshotRequest: (request, now) => this.answer(request, now),
    ReadIndex: ({ readId }) => {
      if (readId !== probeReadId) this.followerReads++;
    },
    erasing: () => this.close(),
  };
  readonly #parts: SenderParts;
  readonly #outbox: Outbox;
  readonly #served = new Map<NodeId, Served>();
  /** The number of ReadIndex requests that followers have sent for their clients' reads. */
  followerReads = 0;

  constructor(parts: SenderParts, outbox: Outbox) {
    this.#parts = parts;
    this.#outbox = outbox;
  }

  /** Whether a snapshot is being read. The log must not be compacted meanwhile. */
  get areRead(): boolean {
    for (const { index } of this.#served.values()) if (index === null) return true;
    return false;
  }

  /** Returns the last index of the snapshot that was recently sent to this follower, or 0 if there is none. */
  givenTo(follower: NodeId): LogIndex {
    return this.#served.get(follower)?.index ?? 0;
  }

  answer(request: SnapshotRequest, now: number): void {
    const { from, offset } = request;
    const answer = { type: "SnapshotPart", from: this.#parts.id, to: from, offset } as const;
    const length = Math.min(request.maxBytes, MAX_BYTES);
    const served = this.#read(request, length);
    if (served === null) {
      this.#outbox.post({ ...answer, snapshot: 0, bytes: new Uint8Array(0), isLast: false });
      return;
    }
    served.askedAt = now;
    if (served.activity !== this.#activity) served.busyUntil = now + BUSY_MS;
    served.activity = this.#activity;
    // Followers of every release pause only after a part of the requested size. Without clients to make time for, the leader
    // therefore sends one byte less.
    const bytes = served.made.subarray(0, now < served.busyUntil ? length : Math.max(1, length - 1));
    const isLast = served.index !== null && bytes.length === served.made.length;
    this.#outbox.post({ ...answer, snapshot: served.number, bytes, isLast });
  }

  /** A number that changes with every write and every read that this node serves or confirms. */
  get #activity(): number {
    const { raft, reporter } = this.#parts;
    return raft.lastIndex + reporter.counters.reads + this.followerReads;
  }

  /** Generates the requested bytes. Returns null if they are unavailable. */
  #read(request: SnapshotRequest, length: number): Served | null {
    try {
      const served = this.#findOrBegin(request);
      if (served === null || request.offset < served.offset) return null;
      makeBytes(served, request.offset, length);
      return served;
    } catch (error) {
      if (!endsOnlyCopy(error)) throw error;
      this.#end(request.from);
      this.#parts.reporter.report({ type: "snapshot-not-sent", to: request.from, problem: error.message });
      return null;
    }
  }

  /** Returns the requested snapshot, or null. A request for number 0 replaces the follower's snapshot with a new one. */
  #findOrBegin({ from, snapshot, after }: SnapshotRequest): Served | null {
    const known = this.#served.get(from);
    if (snapshot !== 0) return known?.number === snapshot ? known : null;
    this.#end(from);
    const { options, log, applier, clock } = this.#parts;
    const { storage, host } = options;
    const copy = applier.copyState();
    if (copy === null) return null;
    const fingerprintAt = (index: LogIndex) => new EntryFingerprints(this.#parts).at(index);
    const served: Served = {
      // Never 0, which stands for no snapshot.
      number: host.random32() + 1,
      frames: readSnapshot({ storage, log, copy, fingerprintAt }, after),
      made: new Uint8Array(0),
      offset: 0,
      index: null,
      askedAt: clock.now(),
      activity: this.#activity,
      busyUntil: 0,
    };
    this.#served.set(from, served);
    this.pollAt = EVERY_TURN;
    return served;
  }

  /** Drops the snapshot transfers whose followers have stopped sending requests. */
  poll(now: number): void {
    if (this.#served.size === 0) this.pollAt = NEVER;
    for (const [follower, { askedAt, index }] of this.#served) {
      if (askedAt + (index === null ? TIMEOUT_MS : START_TIMEOUT_MS) <= now) this.#end(follower);
    }
  }

  /**
   * Drops idle snapshot transfers early, because they block compaction. A follower that resumes later keeps the entries that
   * it has received.
   */
  endIdle(now: number, canReach: (follower: NodeId) => boolean): void {
    for (const [follower, { askedAt, index }] of this.#served) {
      const timeoutMs = canReach(follower) ? PRESSED_TIMEOUT_MS : UNREACHABLE_TIMEOUT_MS;
      if (index === null && askedAt + timeoutMs <= now) this.#end(follower);
    }
  }

  close(): void {
    for (const follower of [...this.#served.keys()]) this.#end(follower);
  }

  #end(follower: NodeId): void {
    this.#served.get(follower)?.frames.return(0);
    this.#served.delete(follower);
  }
}

/** Generates `length` bytes from `offset` on, or all remaining bytes. Drops earlier bytes, which the follower already has. */
function makeBytes(served: Served, offset: number, length: number): void {
  const parts = [served.made.subarray(offset - served.offset)];
  served.offset = offset;
  // Generate more than `length`, to learn whether these bytes are the last. The follower requests nothing after the end frame.
  for (let made = parts[0]!.length; made <= length && served.index === null;) {
    const { done, value } = served.frames.next();
    if (done) {
      served.index = value;
    } else {
      parts.push(value);
      made += value.length;
    }
  }
  if (parts.length > 1) served.made = joinBytes(parts);
  else served.made = parts[0]!;
}
