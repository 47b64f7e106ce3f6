import type { LogIndex, Term } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { CommandDedup, SessionsDump } from "../dedup/command-dedup.ts";
import type { DescribedCopy } from "./table-copies.ts";

/**
 * How a state machine's state survives a restart and reaches other nodes. `persistenceOf` chooses the implementation.
 * An implementation omits the steps that it does not need, so a write pays for no empty calls.
 */
export interface Persistence {
  /** Finds the entries whose bodies the state still reads. Returns null if the log must keep all entries. */
  neededEntries(upTo?: LogIndex): Generator<void, NeededEntries> | null;
  /** Begins a copy of the state, or returns null if the state machine offers none. Throws `no-copy`. */
  copy(): DescribedCopy | null;
  /** Called for each entry, before the state machine applies it. */
  recordApplied?(entry: LogEntry): void;
  /** Whether `snapshotAfterEntries` entries were applied since the last snapshot, and `request` would replace it. */
  readonly hasLongReplay?: boolean;

  // ---- a state in tables, which the state machine flushes together with the applied index ----

  /** Returns whether the tables can be copied, and reports each new problem once. */
  checkTables?(): boolean;
  /** True while the state machine must not flush, because its tables are being copied. */
  readonly isFlushHeld?: boolean;
  /** Called before each flush of the state machine. */
  recordFlushed?(): void;
  /** Loads the state again after the deletion in entry `index` has emptied the tables. */
  reopen?(index: LogIndex): void;

  // ---- a state in memory, whose stored form lags behind the applied index; `StoredState` describes the steps ----

  /**
   * The state that was found in storage at startup: the index and term of its last entry, and the deduplication state at
   * that entry.
   */
  readonly found?: { readonly index: LogIndex; readonly term: Term; readonly sessions: SessionsDump };
  /** The index and the time of the last entry in the state that is stored now. */
  readonly index?: LogIndex;
  readonly time?: number;
  restore?(): void;
  request?(): void;
  readonly isDue?: boolean;
  takePart?(index: LogIndex, term: Term, dedup: CommandDedup): void;
  takeWhole?(index: LogIndex, term: Term, dedup: CommandDedup, maxBytes: number): void;
  takeInitial?(index: LogIndex, term: Term, dedup: CommandDedup): void;
  readonly isTaken?: boolean;
  flush?(): void;
  beginNewCluster?(index: LogIndex): void;
}

/** Implements `neededEntries` for a state machine that never rereads log entries, so that compaction may remove them all. */
export function* findNone(): Generator<void, NeededEntries> {
  return () => false;
}
