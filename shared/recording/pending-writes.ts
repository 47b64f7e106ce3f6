import type { HardState, LogIndex, NodeId, OutgoingMessage, Term } from "../raft/types.ts";
import type { LogEntry } from "../storage/entry.ts";

/** What a message promises: a vote, or that the log is durable up to an index. */
export type Promised = { readonly term: Term; readonly to: NodeId } | LogIndex;

/** Returns the vote or acknowledgement that a message carries, or null if it has neither. */
export function promiseOf(message: OutgoingMessage): Promised | null {
  if (message.type === "AppendEntriesResponse") return message.success ? message.matchIndex : null;
  if (message.type !== "RequestVoteResponse" || !message.voteGranted || message.preVote) return null;
  return { term: message.requestTerm, to: message.to };
}

/** A write that is not durable yet, with the votes and acknowledgement to record once it is durable. */
interface PendingWrite {
  readonly number: number;
  readonly hardState: HardState | undefined;
  /** The first and last index of the entries in this write. Both are 0 if the write has no entries. */
  readonly first: LogIndex;
  readonly last: LogIndex;
  readonly votes: { readonly term: Term; readonly to: NodeId }[];
  acknowledged: LogIndex;
}

/** The Raft instance's disk writes that are not durable yet, oldest first. */
export class PendingWrites {
  #writes: PendingWrite[] = [];

  add(number: number, hardState: HardState | undefined, entries: readonly LogEntry[]): void {
    const first = entries[0]?.index ?? 0;
    const last = entries.at(-1)?.index ?? 0;
    this.#writes.push({ number, hardState, first, last, votes: [], acknowledged: 0 });
  }

  /**
   * Defers a vote or acknowledgement until the newest write is durable. Returns false if no write is pending, so the caller
   * can record it now.
   */
  promise(promised: Promised): boolean {
    const write = this.#writes.at(-1);
    if (write === undefined) return false;
    if (typeof promised === "number") write.acknowledged = Math.max(write.acknowledged, promised);
    else write.votes.push(promised);
    return true;
  }

  /**
   * Handles a truncation of the log from index `from`. Pending acknowledgements are capped below that index, because they
   * were for the removed entries.
   */
  truncate(from: LogIndex): void {
    for (const write of this.#writes) write.acknowledged = Math.min(write.acknowledged, from - 1);
  }

  /** Removes and returns the writes up to `number`, which have become durable. */
  complete(number: number): PendingWrite[] {
    const done: PendingWrite[] = [];
    while ((this.#writes[0]?.number ?? Number.POSITIVE_INFINITY) <= number) done.push(this.#writes.shift()!);
    return done;
  }

  /** Returns the index just before the first entry of any pending write, or Infinity if no pending write has entries. */
  get untouched(): LogIndex {
    let untouched = Number.POSITIVE_INFINITY;
    for (const { first } of this.#writes) if (first > 0) untouched = Math.min(untouched, first - 1);
    return untouched;
  }
}
