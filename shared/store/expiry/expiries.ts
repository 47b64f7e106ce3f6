import type { KeyRange } from "../../replica/requests.ts";
import type { CommandBytes, LogEntry, UncountedEntry } from "../../storage/entry.ts";

/** A key that has expired, with the index of its put. */
export interface ExpiredKey {
  readonly key: string;
  readonly revision: number;
}

/** A bounded command that deletes keys, each only if it is unchanged. */
export interface DueCommand {
  readonly schema: number;
  readonly bytes: Uint8Array;
  /** The number of keys in the command. */
  readonly keys: number;
  /** Returns the command for the next expired keys, or null. Call it at most once. Entries may be applied between commands. */
  next(): DueCommand | null;
}

/**
 * Tells the leader which keys to delete, and when. Times are milliseconds since the epoch. No method may change replicated
 * state, because only the leader calls `due`.
 */
export interface Expiries {
  /**
   * A lower bound on the earliest expiry time, as of the last applied entry; null if no key expires or the state machine is
   * closed. It is read in every turn of the node's loop, so it must be cheap.
   */
  readonly nextAt: number | null;
  /** Counts key changes. The leader uses it to estimate the write rate. */
  readonly changes: number;
  /**
   * Returns a command that deletes the first batch of keys that expire at or before `wallTime`, or null if it found none.
   * After null, the node retries in a later turn if `nextAt` is still in the past.
   * `unapplied` holds the entries that precede the new command in the log and are not applied yet.
   */
  due(wallTime: number, unapplied?: Iterable<LogEntry>): DueCommand | null;
  /**
   * Returns the earliest expiry time that a command would set, or null. Never throws. A member may be evicted before it has
   * applied the entry, and must still wake up at that time.
   */
  firstIn(entry: UncountedEntry): number | null;
  /**
   * Returns the command with each TTL replaced by an expiry time, counted from `wallTime`. Never throws, and does not
   * modify `bytes`, which may be sent to another leader later.
   */
  withExpiryTimes(schema: number, bytes: Uint8Array, wallTime: number): Uint8Array;

  // ---- keys that a read or a condition must not see ----

  /** Returns the keys that a command reads, or on which it has a condition. `unapplied` precede it. Never throws. */
  observedBy(command: CommandBytes, unapplied: () => Iterable<CommandBytes>): readonly KeyRange[];
  /**
   * Yields the keys in `ranges` that expire at or before `time`, in short steps. An empty step precedes more work. Entries may
   * be applied between steps.
   */
  expiredIn(ranges: readonly KeyRange[], time: number): Iterable<readonly ExpiredKey[]>;
  /** Returns the first batch of the keys that expire at or before `time`. It may be empty, as with `due`. */
  firstDue(time: number): readonly ExpiredKey[];
  /** Returns the keys that an unapplied entry would put with an expiry at or before `time`. Never throws. */
  expiredPuts(entry: UncountedEntry, time: number): readonly ExpiredKey[];
  /** Whether the key still has this state. */
  isStored(key: ExpiredKey): boolean;
  /** Splits keys into batches that fit into a command or a message. */
  inBatches(keys: readonly ExpiredKey[]): Iterable<readonly ExpiredKey[]>;
  /** Returns the command that deletes a batch of keys, each only if it is unchanged. */
  deletionOf(keys: readonly ExpiredKey[]): CommandBytes;
  /** Calls `look`, whose reads skip the keys that expire at or before `time`. */
  without<Value>(time: number, look: () => Value): Value;
}
