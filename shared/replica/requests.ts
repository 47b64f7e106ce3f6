import type { IdempotencyKey } from "../protocol/idempotency-key.ts";
import type { LogIndex, NodeId, Term } from "../raft/types.ts";
import type { LogEntry } from "../storage/entry.ts";

/** The options and results of clients' requests. */

export interface RequestOptions {
  /** The request timeout, from 1 to 60,000 ms. */
  readonly timeoutMs: number;
  /** If false, fails with `not-leader` (403, with `leader` and `leaderUrl`) instead of forwarding the request to the leader. */
  readonly forward: boolean;
  /** An idempotency key: the command takes effect once, even if it is sent to several members with this idempotency key. */
  readonly call?: IdempotencyKey | undefined;
  /** @internal The command is not urgent: a leader holds it for a few milliseconds, to commit it with the next command. */
  readonly isDeferrable?: boolean;
  /** @internal A large write to the key-value store may wait before the node accepts it, and small writes may overtake it. */
  readonly mayWait?: boolean;
  /** @internal With `mayWait`: identifies a connection that can carry several writes at once. Its writes keep their order. */
  readonly connection?: object | undefined;
  /** @internal Set only by the write queue, as the write leaves it: the time spent there. The write is not queued again. */
  readonly waitedMs?: number;
  /** @internal With `mayWait`: gets the time that the write spends in the write queue. */
  readonly timing?: RequestTiming | undefined;
}

/** @internal The times that only a request itself can know. The moments are by `performance.now()`. */
export interface RequestTiming {
  readonly startedAt: number;
  /** When its body had arrived. */
  receivedAt: number;
  /** The time spent in the write queue. */
  queuedMs: number;
}

export interface ReadOptions extends RequestOptions {
  /** @internal The keys that the caller will read, or "any" if it cannot name them. The read waits until none is expired. */
  readonly keys?: readonly KeyRange[] | "any";
}

/** @internal Calls `NodeApi.execute` with these options before it returns, or throws. */
export type StartWrite = (options: RequestOptions) => Promise<CommandOutcome>;

export interface CommandOutcome<Result = unknown> {
  /** The entry's Raft index. */
  readonly index: LogIndex;
  /** The zero-based position among client commands, which /command reports as `index`. */
  readonly ordinal: number;
  readonly term: Term;
  readonly leader: NodeId;
  /** The state machine's return value. */
  readonly result: Result;
  /**
   * The current time according to the clock that timestamps log entries. Set only for a command with an idempotency key.
   * Idempotency keys expire based on that clock, so the client uses this value to compute the expiry time (`until`) of its
   * next call.
   */
  readonly time?: number;
}

export interface ReadPoint {
  /** The command index of the newest client command that the read sees; -1 if there is none. */
  readonly ordinal: number;
  readonly term: Term;
  readonly leader: NodeId;
  /** @internal If above 0, the caller must skip the keys that expire at or before this time. */
  readonly expiredUpTo?: number;
  /**
   * @internal For a read of named keys: has those of `keys` deleted that had expired when the read was prepared. Call it
   * before reading further keys. Also call it after a blocking wait, during which an already expired put may have been
   * applied.
   */
  readonly recheck?: (keys: readonly KeyRange[]) => Promise<void>;
}

/**
 * Subscribes a blocking read to the state machine, which then calls `wake` on every change that the read waits for.
 * Returns an unsubscribe function. Neither subscribing nor unsubscribing may throw.
 */
export type Subscribe = (wake: () => void) => () => void;

export interface WaitOptions {
  /** The maximum time to wait. Any duration is allowed. */
  readonly waitMs: number;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Why a blocking read ended. `woken`: the state machine has changed. `leader-change`: this node has a new leader or term,
 * or has lost its leader. `stopping`: the node is shutting down. `aborted`: the caller's signal fired.
 */
export type WaitEnd = "woken" | "timeout" | "leader-change" | "stopping" | "aborted";

/**
 * Client commands that were in the log when the node started, and whose outcome the node does not know yet. Each may turn
 * out to be committed, or be overwritten by a leader.
 */
export interface Undecided extends Iterable<LogEntry> {
  /** The last index that the state machine has applied. Commands up to this index are decided. */
  readonly appliedIndex: LogIndex;
}

/**
 * A consistent copy of a node's data (snapshots/frames.ts), read in parts. The node keeps applying commands during the
 * backup, so the copy may include commands that were applied after it started.
 */
export interface Backup {
  /**
   * Returns the next part, or null at the end. An empty part follows a step of work: let other events run then. Throws
   * `stopping` 503 if the node has stopped.
   */
  next(): Uint8Array | null;
  /** Closes the backup. Always call it, because an open backup blocks log compaction. */
  end(): void;
}

export interface BackupOptions extends RequestOptions {
  /** Copies this node's data even without a majority. The copy may include uncommitted entries. */
  readonly stale: boolean;
}

/** A key, or the keys under a prefix, that a read or a condition looks at. */
export interface KeyRange {
  readonly key: string;
  readonly isPrefix: boolean;
  /** Limits a prefix to one page of its list. */
  readonly page?: {
    readonly size: number;
    readonly after: string | null;
    readonly isReverse: boolean;
  } | null;
  /**
   * Whether an unapplied command may delete keys of the page. Later keys would then move into the page, so the search for
   * expired keys must continue to the end of the prefix.
   */
  readonly mayShrink?: () => boolean;
  /** The reader sees only the prefix's keys that have changed after this index, so a search may skip the others. */
  readonly changedAfter?: number | undefined;
}
