import type { LogEntry } from "../../storage/entry.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { DurableStorage } from "../../storage/port.ts";
import type { StateTables } from "../../storage/table-names.ts";
import type { TableRows } from "../../storage/table-rows.ts";

/** A copy of a state machine's tables for another node. It is read while entries are applied and flushed. */
export interface StateCopy {
  /** The names of all copied tables. The copy replaces these tables on the receiving node. */
  readonly tables: readonly string[];
  /** The rows that are read first. They may change while the copy is in progress. */
  readonly early: Iterable<TableRows>;
  /**
   * Returns the remaining rows, and is called once `early` has been read. The early and late rows together must equal the
   * stored state as of the last flush before this call. That must hold even though the node iterates over the result later,
   * when more flushes may have happened.
   */
  late(): Iterable<TableRows>;
  /**
   * Returns the index of the last entry whose effects are in the copy, as of the call of `late`. Without this method, the
   * node assumes that the copy covers all flushed entries.
   */
  contains?(): number;
  /** Called once, when the copy is complete or no longer needed. */
  end(): void;
}

/** Timers that expire parts of the state. The leader runs them (timers/leader-timers.ts). */
export interface Timers {
  /** The duration of each timer in milliseconds, keyed by name. Derived only from the applied entries. */
  readonly running: ReadonlyMap<string, number>;
  /** Set by the node. Call it whenever a timer is added to or removed from `running`. */
  onChange: ((name: string) => void) | null;
  /** Returns a SESSION_SCHEMA command that expires the timers that it consumes from `due`. Must consume at least one. */
  expiry(due: Iterable<string>): Uint8Array;
}

/** Lets the node free the space of deleted data without waiting for further commands (compaction/compaction.ts). */
export interface Reclaimer {
  /**
   * The approximate number of bytes by which the state has shrunk since the last `recount`. Infinity if that is unknown
   * until `release` has run.
   */
  readonly freedBytes: number;
  /**
   * Resets `freedBytes` when a compaction begins. Bytes that were deleted after `release` began stay counted, because this
   * compaction does not free them.
   */
  recount(): void;
  /**
   * Removes stale references that keep deleted data in the log, such as outdated rows of the key table, so that compaction
   * can free that data. Works in steps of a few milliseconds. Each step follows a flush of all applied entries, in the same
   * transaction.
   */
  release(): Generator<void, void>;
}

/**
 * The state machine that the log is applied to. It requires four methods: `open`, `apply`, `flush` and `describe`. All other
 * members are optional and are grouped below by purpose.
 *
 * It must be deterministic: its results and state may depend only on the entries, and it must use the entry's timestamp as
 * the current time. All calls come from a single node, one at a time, in log order.
 */
export interface StateMachine {
  // ---- required ----

  /**
   * Loads the state and creates its tables if they are missing. The node calls it first, and again after a snapshot has
   * replaced the tables. `applied` is the last entry that the stored state contains; the node applies later entries again.
   *
   * `fail` stops the node, as a failed write does. The node does not see the state machine's own reads, so a state machine
   * that finds its stored state damaged must call `fail`.
   */
  open(storage: DurableStorage, applied: number, fail?: (error: unknown) => void): void;
  /**
   * Applies one command (`entry.kind` is `command`) in memory and returns its result. The change is not durable until a
   * later `flush`. Must not throw for any bytes that a client could send. To reject a command, return a refusal as the
   * result.
   */
  apply(entry: LogEntry): unknown;
  /**
   * Writes the changes applied since the last flush. Runs in the same transaction that stores the applied index, so either
   * both survive a crash or neither does.
   */
  flush(): void;
  /**
   * Returns a one-line, human-readable description of a command. It may contain control characters, which are escaped in
   * logs and responses.
   */
  describe(schema: number, bytes: Uint8Array): string;
  /** @internal Returns a better text for the node's log than that of `describe`, which /status has fixed, or null. */
  describeForLog?(schema: number, bytes: Uint8Array): string | null;
  /** @internal Describes a command for the log of a node with tokens. With null, the log shows only its schema and size. */
  describeWithoutValues?(schema: number, bytes: Uint8Array): string | null;

  // ---- a state in tables: snapshots and backups ----

  /**
   * The tables that hold the state. If set, the node compacts the log and includes these tables with their indexes, triggers
   * and views in snapshots and backups. Only `open` and `flush` may write to them. Cannot be combined with `volatile` or
   * `copy`.
   */
  readonly stateTables?: StateTables;
  /**
   * Begins a copy of the state machine's tables, for cases that `stateTables` does not cover. Implement it together with
   * `neededEntries`, because a follower that needs compacted entries gets this copy instead.
   */
  copy?(): StateCopy;
  /**
   * Called before a snapshot replaces the tables of a state machine with `stateTables` or `copy`. The state machine must not
   * read them until it is opened again.
   */
  close?(): void;
  /**
   * Called after the state is restored from a backup. The new cluster begins with entry `index`. Runs inside the caller's
   * transaction.
   */
  beginNewCluster?(index: number): void;

  // ---- a state in memory ----

  /**
   * If true, the state is kept only in memory and is lost when the process exits. On every start, the node replays the log
   * before it serves requests: from the entry after the last stored `snapshot`, or from the first entry. `flush` has nothing
   * to write. If absent, `open` loads what `flush` wrote.
   */
  readonly volatile?: boolean;
  /**
   * For a volatile state machine: returns the whole state as bytes, in parts of any length. The node stores them
   * periodically, so that restarts are quick and the log can be compacted. No entry is applied until the last part has been
   * read. The node does other work between parts, so a part should take a few milliseconds at most. If this throws, the node
   * logs the error and continues without a snapshot. If this or `restore` is absent, every start replays the whole log.
   */
  snapshot?(): Iterable<Uint8Array>;
  /**
   * Loads a state from `snapshot`; the parts may be split differently. Called after `open`, before anything is applied.
   * The state may come from an earlier version of the program. If it throws, the node does not start.
   */
  restore?(parts: Iterable<Uint8Array>): void;

  // ---- accepting commands ----

  /**
   * Validates a text command and returns the bytes to append, with schema 1. Throws a RaftLiteError with status 400 for text
   * that `apply` would reject. If absent, POST /command is not served, and text commands from the program itself are
   * accepted without validation.
   */
  acceptText?(text: string): Uint8Array;
  /**
   * Returns whether a command only deletes data. Such a command is accepted even when the disks are nearly full. Must return
   * false for bytes that are not a valid command. If absent, no command is treated as a deletion.
   */
  deletes?(schema: number, bytes: Uint8Array): boolean;

  // ---- upgrades of the program and of the cluster ----

  /**
   * The program's version. Increase it whenever you add commands. Default: 1. The cluster accepts the new commands once all
   * members run a program that supports them.
   */
  readonly version?: number;
  /**
   * Returns the version that introduced this command, or null if this program does not recognize it. `apply` does not see a
   * command until all members run its version. A node that finds an unknown command in its log stops serving, because its
   * program must be older than that of the node that accepted it. If absent, all commands are treated as part of version 1.
   */
  since?(schema: number, bytes: Uint8Array): number | null;
  /**
   * Returns the cluster version (raft/cluster-version.ts) that is required before this command may be appended. Default: the
   * first version.
   */
  levelOf?(schema: number, bytes: Uint8Array): number;
  /**
   * Tells the state machine the cluster version for the entries that follow. Called before `open`, and for each
   * configuration entry in the log.
   */
  followLevel?(clusterVersion: number): void;

  // ---- compaction of the log ----

  /**
   * Tells compaction which entries to keep, for a state machine that reads values from old log entries. The search runs in
   * steps while later entries are applied, and its first step directly follows a flush. It returns a predicate that is true
   * for each entry that may be needed. The log may then remove all other commands up to `upTo`, which is not beyond that
   * flush. Without this method, compaction removes all commands if `stateTables` is set, and otherwise none.
   */
  neededEntries?(upTo?: number): Generator<void, NeededEntries>;
  /**
   * Deletes some of the state machine's obsolete records about entries up to `upTo`, and returns true when none are left.
   * After the log is compacted up to `upTo`, the node calls it in each write transaction until it returns true. A call
   * should take a few milliseconds at most. Omit it if there are no such records.
   */
  compactStep?(upTo: number): boolean;
  /**
   * Lets the node free the space of deleted data early. The node reads this field after `open`. If absent, the log is
   * compacted only when it has grown, or when the disk fills up.
   */
  readonly reclaimer?: Reclaimer | undefined;

  // ---- a large state: keeping the event loop free ----

  /**
   * A stepwise version of `open`, for a state that takes long to load. The node calls it instead of `open`, and does other
   * work after each step.
   */
  opening?(storage: DurableStorage, applied: number, fail?: (error: unknown) => void): Generator<void, void>;
  /**
   * Called before `apply`, for work that would block the event loop for too long in `apply`. Does part of the work and
   * returns whether it has finished. If not, it is called again later. Must have no visible effect.
   */
  prepare?(entry: LogEntry): boolean;
  /**
   * Set this to true to make the node's next write flush the state machine. Otherwise the node decides by the number and
   * size of the applied entries. That can be too late, because one entry may cause thousands of changes.
   */
  readonly isFlushDue?: boolean;

  // ---- sessions, objects and groups ----

  /**
   * The state machine's timers, read after `open`. Commands that start timers require cluster version 3. If absent, nothing
   * in the state expires.
   */
  readonly leaderTimers?: Timers | undefined;
  /**
   * Clears the state, and clears its tables in the caller's transaction. Called after `apply` has accepted the deletion of a
   * group (storage/deletion.ts) in entry `index`. A state machine with tables is then closed and opened again. A state
   * machine without this method cannot serve a group.
   *
   * The method is also called, with index 0, if a second node reuses a volatile state machine, which still holds the first
   * node's state. Without `erase` the second node logs a warning.
   */
  erase?(storage: DurableStorage, index: number): void;
  /**
   * Frees cached data that can be reloaded from storage. Called when a node that shares its memory with many others is
   * quiesced, and all applied entries are durable in the log. Their changes may still be unflushed, and must not be lost. If
   * a read refills the caches, the state machine may call `onRead`. The node then calls `dropCaches` again, if it is still
   * quiesced.
   */
  dropCaches?(onRead?: () => void): void;
}
