import { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { NodeRecorder } from "../observe/recorder.ts";
import { noLeaderError, withCause } from "../refusals.ts";

/**
 * Linearizable reads that wait for a read index. All reads of one loop turn share one ReadIndex request (an attempt). The
 * leader must confirm its leadership after a read arrived (thesis 6.4). So a response, however late, confirms all reads that
 * arrived before its request was sent, and no later read.
 */

export interface QueuedRead {
  readonly deadline: number;
  readonly resolve: () => void;
  readonly reject: (error: RaftLiteError) => void;
}

interface ReadBatch {
  readonly reads: readonly QueuedRead[];
  /** null until the leader has confirmed. */
  readIndex: LogIndex | null;
}

/** A leader that does not confirm within this time is asked again. */
const CONFIRMATION_TIMEOUT_MS = 500;
/**
 * The retry delay after a refused ReadIndex request. A leader that has stepped down keeps refusing until a follower's
 * election timer fires. Immediate retries would be a busy loop of billed RPCs. Among Durable Objects in one process, that
 * loop would even keep the timer from firing.
 */
const REFUSAL_PAUSE_MS = 20;

const READS_PER_START = 2 ** 30;

export class ReadIndexQueue {
  /** The reads that belong to no request yet. */
  #waiting: QueuedRead[] = [];
  /** The batches, keyed by their increasing read ids. */
  readonly #batches = new Map<number, ReadBatch>();
  #nextId: number;
  #nextDeadline = Number.POSITIVE_INFINITY;
  #count = 0;
  /** When the newest attempt was made. */
  #askedAt = 0;
  /** Whether the current leader has refused an attempt since `#askedAt`. */
  #isRefused = false;

  readonly #whyNoAnswer: () => string | null;

  /**
   * Each start of the node (`boot`) has its own range of read ids, so that a late response from before a restart cannot
   * confirm a new read.
   */
  constructor(boot: number, whyNoAnswer: () => string | null) {
    this.#nextId = boot * READS_PER_START;
    this.#whyNoAnswer = whyNoAnswer;
  }

  get count(): number {
    return this.#count;
  }

  /** Whether a ReadIndex request should be sent now. */
  isDue(now: number): boolean {
    return (this.#waiting.length > 0 && !this.#isRefused) || (this.#count > 0 && now >= this.#askAgainAt);
  }

  get #askAgainAt(): number {
    if (this.#isRefused) return this.#askedAt + REFUSAL_PAUSE_MS;
    for (const { readIndex } of this.#batches.values()) {
      if (readIndex === null) return this.#askedAt + CONFIRMATION_TIMEOUT_MS;
    }
    return Number.POSITIVE_INFINITY;
  }

  /**
   * The next time at which a read times out or is due for a retry. Infinity while no read is pending, so that an idle node
   * needs no timer.
   */
  get deadline(): number {
    if (this.#count === 0) return Number.POSITIVE_INFINITY;
    return Math.min(this.#nextDeadline, this.#askAgainAt);
  }

  add(read: QueuedRead): void {
    this.#waiting.push(read);
    this.#count++;
    this.#nextDeadline = Math.min(this.#nextDeadline, read.deadline);
  }

  /** Groups all waiting reads under one new ReadIndex request, and returns that request's id. */
  start(now: number): number {
    const readId = this.#nextId++;
    this.#askedAt = now;
    this.#isRefused = false;
    if (this.#waiting.length > 0) this.#batches.set(readId, { reads: this.#waiting, readIndex: null });
    this.#waiting = [];
    return readId;
  }

  /**
   * Records the leader's response. A null `readIndex` is a refusal: the reads are retried after a delay, or at the next
   * leader.
   */
  recordOutcome(readId: number, readIndex: LogIndex | null): void {
    if (readId >= this.#nextId) return;
    for (const [id, batch] of this.#batches) {
      if (id > readId) return;
      if (batch.readIndex !== null) continue;
      this.#isRefused ||= readIndex === null;
      if (readIndex === null) this.#putBack(id, batch);
      else batch.readIndex = readIndex;
    }
  }

  /** Answers up to `limit` reads whose read index has been applied. Returns whether more reads are ready. */
  release(
    applied: LogIndex,
    recorder?: Pick<NodeRecorder, "served">,
    limit = Number.POSITIVE_INFINITY,
  ): boolean {
    let left = limit;
    for (const [readId, { reads, readIndex }] of this.#batches) {
      if (readIndex === null || readIndex > applied) continue;
      if (left === 0) return true;
      const served = reads.length > left ? reads.slice(0, left) : reads;
      left -= served.length;
      this.#count -= served.length;
      recorder?.served(readIndex, served.length);
      for (const read of served) read.resolve();
      if (served !== reads) {
        this.#batches.set(readId, { reads: reads.slice(served.length), readIndex });
        return true;
      }
      this.#batches.delete(readId);
    }
    return false;
  }

  /** Retries the unconfirmed attempts, because their receiver may no longer lead. */
  recordLeaderChange(): void {
    this.#isRefused = false;
    for (const [readId, batch] of this.#batches) if (batch.readIndex === null) this.#putBack(readId, batch);
  }

  expire(now: number, leader: NodeId | null): void {
    if (now < this.#nextDeadline) return;
    this.#nextDeadline = Number.POSITIVE_INFINITY;
    this.#waiting = this.#expireIn(this.#waiting, now, leader);
    for (const [readId, batch] of this.#batches) {
      const reads = this.#expireIn(batch.reads, now, leader);
      if (reads.length === 0) this.#batches.delete(readId);
      else this.#batches.set(readId, { ...batch, reads });
    }
  }

  rejectAll(error: RaftLiteError): void {
    const reads = [...this.#waiting, ...[...this.#batches.values()].flatMap((batch) => batch.reads)];
    this.#waiting = [];
    this.#batches.clear();
    this.#count = 0;
    for (const read of reads) read.reject(error);
  }

  #putBack(readId: number, { reads }: ReadBatch): void {
    this.#batches.delete(readId);
    this.#waiting.push(...reads);
  }

  #expireIn(reads: readonly QueuedRead[], now: number, leader: NodeId | null): QueuedRead[] {
    const left: QueuedRead[] = [];
    for (const read of reads) {
      if (read.deadline > now) {
        left.push(read);
        this.#nextDeadline = Math.min(this.#nextDeadline, read.deadline);
        continue;
      }
      this.#count--;
      read.reject(unconfirmedError(leader, this.#whyNoAnswer));
    }
    return left;
  }
}

function unconfirmedError(leader: NodeId | null, whyNoAnswer: () => string | null): RaftLiteError {
  if (leader === null)
    return noLeaderError("timed out waiting for a leader to confirm the read", "none", whyNoAnswer());
  const details = { outcome: "none", leader };
  const message = withCause("timed out waiting for a majority to confirm the read", whyNoAnswer());
  return new RaftLiteError("timeout", message, { status: 503, details });
}
