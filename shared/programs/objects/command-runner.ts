import type { LogIndex, Term } from "../../raft/types.ts";
import type { KindWithPolicy } from "../../replica/policy-parts.ts";
import type { Command } from "../../replica/state-machine/command.ts";
import type { CopyableKind, ProgramProblem } from "../../replica/state-machine/kind.ts";
import type { HandlerCosts } from "../../replica/state-machine/work.ts";
import type { LogEntry } from "../../storage/entry.ts";

/** The index and term of the leader's next entry. */
export interface EntryPlace {
  readonly index: LogIndex;
  readonly term: Term;
}

/** A change that the leader should append. Later handlers see its effect, unless it is dropped first. */
export interface PreparedChange {
  /** The entries to append. A large change has several, and only the last gets the command's origin (its id for deduplication). */
  readonly entries: readonly Command[];
  /**
   * The exception that the user's program threw, for the node to log. Absent for a RaftLiteError, which is a deliberate
   * refusal.
   */
  readonly bug?: unknown;
  /** Whether the change is accepted even when the disks are nearly full. */
  shrinks(): boolean;
  /** Discards the change, because it was not appended. */
  drop(): void;
}

/** The replicated alarm of a `defineObject` object. Snapshots store these names. Times are milliseconds since the epoch. */
export interface StoredAlarm {
  /** The value returned by `alarmAt`. */
  readonly at: number;
  /** When the alarm handler runs next: at `at`, or after a backoff. */
  readonly ringAt: number;
  /** How many runs of the handler have left the alarm time unchanged. */
  readonly failures: number;
  /** How many runs changed the state but not the alarm time, and were repeated without backoff. */
  readonly reruns?: number;
  /**
   * How many times in a row `alarmAt` has postponed a due alarm although no command ran. That happens if `alarmAt` reads the
   * clock, as in `Date.now() + 1000`. The count determines a backoff.
   */
  readonly moves?: number;
}

/** What the leader tells the runner along with a command. */
export interface RunConditions {
  /** A command that grows the state's memory beyond this is rejected. */
  readonly maxMemoryBytes?: number | undefined;
  /** Whether an entry after `index` in the leader's log may change the state. Without it, a guarded import is rejected. */
  readonly hasChangedSince?: (index: LogIndex) => boolean;
}

/** The `MachineKind` of a `defineObject` object, with all that its policy needs (docs/internals/objects.md). */
export interface CommandRunner extends CopyableKind, KindWithPolicy {
  readonly problem: ProgramProblem | null;
  readonly snapshotNeed: "held" | "due" | "usual";
  /**
   * Whether the `legacy` program knows this command. Below `CLUSTER_VERSION_WITH_CHANGES` the log cannot hold state changes
   * yet, so such a command is appended as it is, and each member executes it with that program.
   */
  mayLog(command: Command): boolean;
  /**
   * Runs the command of `entry` on the state at the end of the leader's log. Every entry before it must be applied, or come
   * from this runner.
   */
  run(entry: LogEntry, conditions?: RunConditions): PreparedChange;
  readonly costs: HandlerCosts;
  /**
   * Returns the state for a caller that keeps no reference to it. That is cheaper than the `state` getter, after which the
   * state's JavaScript objects must be rebuilt for the next caller.
   */
  openState(): unknown;
  /**
   * Returns a placeholder with only the command's name. If a command's idempotency key has expired, the leader appends this
   * placeholder and does not run the handler. All members then skip the entry as expired.
   */
  labelOnly(command: Command): Command;
  /** Discards the unapplied changes after a change of leader or term, because their entries may be replaced. */
  dropPending(): void;
  /** The stored alarm as of the last applied entry. undefined if the object is new and nothing is stored. */
  readonly alarm: StoredAlarm | null | undefined;
  /** Returns this program's alarm time for the applied state, or null for no alarm. Rethrows the program's exceptions. */
  alarmTime(): number | null;
  /** Returns the alarm that an entry sets. The entry may still be unapplied. */
  alarmIn(entry: LogEntry): StoredAlarm | null;
  /** Whether a command's entry may change the state. The entry may still be unapplied. */
  changesState(entry: LogEntry): boolean;
  /**
   * Prepares a change that only moves the alarm, with the same preconditions as `run`. Returns null if a pending command has
   * already moved the alarm.
   */
  moveAlarm(alarm: StoredAlarm | null, place: EntryPlace): PreparedChange | null;
  /** Increases with each applied change that edits the state. */
  revision(): number;
  /** Whether the pending migrations are nondeterministic: running them twice gives different states. */
  migrationsVary(): boolean;
  /** Whether the program has the `legacy` option. */
  hasLegacy(): boolean;
  /** Throws if the earlier program's state, which was built from logged commands, cannot be converted to the object's state. */
  checkConversion(): void;
  /** Returns an export of the state that reads see, or null if no state is stored. `index` is the applied index. */
  exportState(index?: LogIndex): Uint8Array | null;
}

/**
 * Builds a StoredAlarm with a fixed field order, and omits `reruns` and `moves` if they are 0. Leaders and followers both
 * use this function, so the alarm has the same JSON in their snapshots.
 */
export function storedAlarm(
  at: number,
  ringAt: number,
  failures: number,
  reruns = 0,
  moves = 0,
): StoredAlarm {
  return { at, ringAt, failures, ...(reruns > 0 && { reruns }), ...(moves > 0 && { moves }) };
}

/**
 * The text of an internal command that makes the leader run the missing migrations and replicate the result. It has no
 * handler. No valid user command has this text, because the part after the space would have to be JSON.
 */
export const STORE_MIGRATIONS = "(store migrations)";

/**
 * The schema of the command that replaces an object's state. Its bytes are an export, which may have a guard. No route lets a client choose a schema,
 * and a leader accepts this one from no peer. The log gets an ordinary change, so the command is neither stored nor sent, and
 * the limits on the size of commands do not apply to it.
 */
export const IMPORT_SCHEMA = 0x3e55_1a07;
/** What /status and log lines show for an import. */
export const IMPORT_LABEL = "(import)";
