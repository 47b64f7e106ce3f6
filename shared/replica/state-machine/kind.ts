import type { ErrorCode } from "../../error-codes.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import type { BuiltInTables } from "../../storage/stored-kind.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { BodyParts } from "../../storage/trimmed-entry.ts";
import type { CommandOutcome, ReadPoint } from "../requests.ts";
import type { Command } from "./command.ts";
import type { StateMachine } from "./state-machine.ts";
import type { HandlerCosts } from "./work.ts";

/**
 * The key under which a built-in state machine declares its `MachineKind`. It is a symbol, because a user's class may have a
 * member of any name, and because a wrapper that forwards the store's members by name must get the default kind. `Symbol.for`
 * makes the key match even if a program loads two copies of this package.
 */
export const KIND: unique symbol = Symbol.for("raft-lite.kind");

/** What a built-in state machine offers beyond the public `StateMachine` interface. See also `KindWithPolicy`. */
export interface MachineKind {
  /** The highest cluster version whose entries the state machine can apply. Compare it with `knowsClusterVersion`. */
  readonly knownClusterVersion: number;
  /** Which of the built-in tables hold its state. */
  readonly tables?: BuiltInTables;
  /** Why the state may lack acknowledged commands, or null. */
  readonly warning?: string | null;
  /** Why the program cannot read its state as of the last applied entry, or null. A later entry may resolve the problem. */
  readonly problem?: ProgramProblem | null;
  /** Set if handlers run only at the leader, and the log holds the changes that they make. */
  readonly costs?: HandlerCosts;
  /** `held`: the state must not be stored now. `due`: it must be stored immediately. `usual`: the normal schedule applies. */
  readonly snapshotNeed?: "held" | "due" | "usual";
  /** Whether it holds as much unflushed work as one turn can write. */
  isFlushFull?(): boolean;
  /** Returns what must be committed before the state is read, or null. */
  stepBeforeRead?(): StepBeforeRead | null;
  /** Runs the read of an embedding program. `point` is absent for a stale read. */
  look?<Value>(read: () => Value, point?: ReadPoint): Value;
}

export type StepBeforeRead = (execute: (command: Command) => Promise<CommandOutcome>) => Promise<void>;

/** Why a program cannot read its state. The node reports it in a 503 response. */
export interface ProgramProblem {
  readonly code: ErrorCode;
  readonly message: string;
  /** The program's exception, which only the log may show. */
  readonly bug?: unknown;
}

/** A state at one moment, without anything that was deleted or overwritten. Entries may be applied while it is read. */
export interface CurrentState {
  readonly tables: readonly string[];
  /** A page may be empty. */
  readonly rows: Iterable<TableRows>;
  /** Returns the parts of log entries up to `index` that the state refers to, except those already taken. Read `rows` first. */
  takeValuesUpTo(index: LogIndex): ReadonlyMap<LogIndex, BodyParts>;
  end(): void;
}

/** The last entry that a state reflects. */
export interface AppliedPoint {
  readonly index: LogIndex;
  readonly term: Term;
  readonly time: number;
}

/** A state machine whose backups hold only its current state (snapshots/current-backup.ts). */
export interface CopyableKind extends MachineKind {
  /** False if the data includes another state machine's, which only a plain copy preserves. */
  canCopyCurrent(): boolean;
  /** Copies the applied state. Throws `no-copy`. */
  copyCurrent(point: AppliedPoint): CurrentState;
  /** Returns a new state machine that applies entries like this one. */
  fork(): StateMachine;
}

/** The kind of a state machine that declares none. */
export const DEFAULT_KIND: MachineKind = { knownClusterVersion: AUTOMATIC_CLUSTER_VERSION };

export function kindOf(machine: object): MachineKind {
  return (machine as { readonly [KIND]?: MachineKind })[KIND] ?? DEFAULT_KIND;
}

export function canCopyCurrent(kind: MachineKind): kind is CopyableKind {
  return (kind as Partial<CopyableKind>).canCopyCurrent?.() === true;
}
