import type { LogIndex, OutgoingMessage, Persist, Work } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { GroupCommit, QueuedWrite } from "../disk/group-commit.ts";
import type { SlowDisk } from "../disk/slow-disk.ts";
import type { CatchUp } from "../log/catch-up.ts";
import type { LogClock } from "../log/log-clock.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { NodeMessage } from "../messages.ts";
import type { Members, Outbox, Replies } from "../neighbors.ts";

interface PersistAndSendParts {
  readonly catchUp: CatchUp;
  readonly logClock: LogClock;
  readonly members: Members;
  readonly outbox: Outbox;
  readonly replies: Replies;
  readonly slowDisk: SlowDisk;
  readonly tail: LogTail;
}

interface Filled {
  readonly first: LogIndex;
  readonly last: LogIndex;
  readonly limit: number;
  readonly entries: readonly LogEntry[];
}

const NOTHING: Filled = { first: 0, last: 0, limit: 0, entries: [] };

/**
 * Orders the core's writes and messages as durability requires. `Work.send` leaves in parallel with the write.
 * `Work.sendAfter` (votes, acknowledgements) leaves when the write is durable.
 */
export class PersistAndSend {
  readonly #parts: PersistAndSendParts;
  readonly #groupCommit: GroupCommit;
  /** Messages that wait until the write with this number is durable. */
  #waiting: { readonly number: number; readonly messages: readonly NodeMessage[] }[] = [];
  /** The number of the core's newest write. */
  #issued = 0;
  #durable = 0;
  #stallReported = false;
  /** The entries of the last message, reused for the next follower that gets the same range. */
  #filled: Filled = NOTHING;

  constructor(parts: PersistAndSendParts, groupCommit: GroupCommit) {
    this.#parts = parts;
    this.#groupCommit = groupCommit;
  }

  /** Number of the newest write that is durable. */
  get durable(): number {
    return this.#durable;
  }

  /** Appends new entries to the in-memory log, so that outgoing messages can include them before they are on disk. */
  stage(persist: Persist | null): QueuedWrite | null {
    if (persist === null) return null;
    const { number, hardState, leader, entries } = persist;
    const { tail } = this.#parts;
    const { entryTime } = this.#parts.logClock;
    return { number, hardState, leader, entries: entries.map((entry) => tail.stage(entry, entryTime)) };
  }

  /** Queues the write `staged` of one loop turn. Sends the turn's messages, or holds them until that write is durable. */
  dispatch({ send, sendAfter }: Work, staged: QueuedWrite | null): void {
    const { outbox, replies } = this.#parts;
    // Raft's messages name only index ranges. `#fill` reads those entries now, also for messages that are sent later,
    // because the log may be truncated in between.
    for (const message of send) outbox.post(this.#fill(message));
    if (staged) {
      this.#issued = staged.number;
      this.#groupCommit.add(staged);
    }
    const waiting = sendAfter.map((message) => this.#fill(message));
    this.#filled = NOTHING;
    if (this.#issued <= this.#durable) {
      // All writes are already durable, so the `sendAfter` messages need not wait. Their write may have completed in this
      // same loop turn, after Raft produced them.
      for (const message of waiting) outbox.post(message);
      replies.endTurn([], this.#issued);
      return;
    }
    if (waiting.length > 0) this.#waiting.push({ number: this.#issued, messages: waiting });
    replies.endTurn(waiting, this.#issued);
  }

  /** Completes a message of the core with the entries and the fingerprint that it refers to. */
  #fill(message: OutgoingMessage): NodeMessage {
    if (message.type !== "AppendEntries") return this.#parts.members.withFingerprint(message);
    const { range, upTo, maxBytes, logClusterId, quiesce, snapshot } = message;
    const limit = upTo ? maxBytes : Number.POSITIVE_INFINITY;
    // Avoids spread syntax for speed: this runs for each follower with every batch of commands.
    const filled = {
      type: message.type,
      from: message.from,
      to: message.to,
      term: message.term,
      leaderId: message.leaderId,
      prevLogIndex: message.prevLogIndex,
      prevLogTerm: message.prevLogTerm,
      entries: this.#entries(range.first, range.last, limit),
      leaderCommit: message.leaderCommit,
      heartbeatMs: message.heartbeatMs,
      round: message.round,
      pastCommit: this.#parts.catchUp.pastCommit,
      fingerprint: this.#parts.members.fingerprintAt(message.prevLogIndex),
    };
    const named = logClusterId === undefined ? filled : { ...filled, logClusterId };
    if (snapshot) return { ...named, snapshot };
    return quiesce === undefined ? named : { ...named, quiesce };
  }

  /** Returns the entries of a range. Followers that get the same range share one array, which is encoded once (wire-entry.ts). */
  #entries(first: LogIndex, last: LogIndex, limit: number): readonly LogEntry[] {
    if (last < first) return [];
    const filled = this.#filled;
    if (filled.first === first && filled.last === last && filled.limit === limit) return filled.entries;
    const entries = this.#parts.tail.read(first, last, limit);
    this.#filled = { first, last, limit, entries };
    return entries;
  }

  /** Records that all writes up to `number` are durable. Report that to the Raft instance before calling `sendWaiting`. */
  recordDurable(number: number): void {
    this.#durable = number;
    this.#stallReported = false;
  }

  /** Sends the messages whose writes are now durable. */
  sendWaiting(): void {
    while ((this.#waiting[0]?.number ?? Number.POSITIVE_INFINITY) <= this.#durable) {
      const { messages } = this.#waiting.shift() as { messages: readonly NodeMessage[] };
      for (const message of messages) this.#parts.outbox.postAfterWrite(message);
    }
  }

  /**
   * The time at which the write in flight counts as stalled. Infinity if the Raft instance waits for no write, as during a
   * mere flush. Raft hears only of the end of its own writes, so it would never learn that such a stall is over.
   */
  get stallAt(): number {
    const { startedAt } = this.#groupCommit;
    const coreAwaitsWrite = this.#issued > this.#durable;
    if (startedAt === null || this.#stallReported || !coreAwaitsWrite) return Number.POSITIVE_INFINITY;
    return startedAt + this.#parts.slowDisk.stallMs;
  }

  /** Whether to report a stall now. Returns true once per stall. */
  takeStall(now: number): boolean {
    if (now < this.stallAt) return false;
    this.#stallReported = true;
    return true;
  }
}
