import type { CommandRunner } from "../../programs/objects/command-runner.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { LogIndex } from "../../raft/types.ts";
import type { CommandBytes } from "../../storage/entry.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { BodyParts } from "../../storage/trimmed-entry.ts";
import type { Expiries } from "../../store/expiry/expiries.ts";
import type { Admission } from "../../store/locks/admission.ts";
import type { StateMachine } from "./state-machine.ts";

/**
 * The key under which a built-in state machine declares its `MachineKind`. It is a symbol, because a user's class may have a
 * member of any name, and because a wrapper that forwards the store's members by name must count as `custom`. `Symbol.for`
 * makes the key match even if a program loads two copies of this package.
 */
export const KIND: unique symbol = Symbol.for("raft-lite.kind");

/** What the node knows of a state machine beyond the `StateMachine` interface. */
export type MachineKind = StoreKind | ObjectKind | CustomKind;

interface AnyKind {
  /** The highest cluster version whose entries the state machine can apply. Compare it with `knowsClusterVersion`. */
  readonly knownClusterVersion: number;
  /**
   * A handler of `defineStateMachine` has failed on a frozen constant of `initial`. Release 0.4 copied such a constant, so the
   * same command may have succeeded and been acknowledged there.
   */
  readonly hasFailedOnFrozen: boolean;
}

/** A state at one moment, without anything that was deleted or overwritten. Entries may be applied while it is read. */
export interface CurrentState {
  readonly tables: readonly string[];
  /** A page may be empty. */
  readonly rows: Iterable<TableRows>;
  /** Returns the parts of log entries up to `index` that the state refers to, each only once. Call it after reading `rows`. */
  valuesUpTo(index: LogIndex): ReadonlyMap<LogIndex, BodyParts>;
  end(): void;
}

/** A state machine whose backups hold only its current state (snapshots/current-backup.ts). */
interface BuiltInKind<Copy> extends AnyKind {
  /** False if the data includes another state machine's, which only a plain copy preserves. */
  canCopyCurrent(): boolean;
  /** Copies the applied state. Throws `no-copy`. */
  copyCurrent(): Copy;
  /** Returns a new state machine that applies entries like this one. */
  fork(): StateMachine;
}

/** `KeyValueStore`, or a subclass of it. */
export interface StoreKind extends BuiltInKind<CurrentState> {
  readonly type: "store";
  readonly expiries: Expiries;
  readonly admission: Admission;
  /** Whether the store holds as much unflushed work as one turn can write. */
  isFlushFull(): boolean;
  /** Estimates how many keys a command will change or read. A prefix counts as at most `maxPerPrefix` keys. Never throws. */
  changesIn(command: CommandBytes, maxPerPrefix: number): number;
  /** Whether a command has at most `maxOperations`, and names no prefix. Never throws. */
  hasFewKeys(command: CommandBytes, maxOperations: number): boolean;
}

/** An object of `defineObject`. Its copy is a snapshot, or null if it has no state yet. */
export interface ObjectKind extends BuiltInKind<Iterable<Uint8Array> | null>, CommandRunner {
  readonly type: "object";
}

/** A program of `defineStateMachine`, or a user's own `StateMachine`. */
export interface CustomKind extends AnyKind {
  readonly type: "custom";
  /** Whether its handlers draw random numbers from their log entries (entry-random.ts). */
  readonly drawsRandom: boolean;
}

/** The kind of a state machine that declares none. */
export const CUSTOM: CustomKind = {
  type: "custom",
  knownClusterVersion: AUTOMATIC_CLUSTER_VERSION,
  hasFailedOnFrozen: false,
  drawsRandom: false,
};

export function kindOf(machine: object): MachineKind {
  return (machine as { readonly [KIND]?: MachineKind })[KIND] ?? CUSTOM;
}

export function runnerOf(machine: object): ObjectKind | undefined {
  const kind = kindOf(machine);
  return kind.type === "object" ? kind : undefined;
}

export function expiriesOf(machine: object): Expiries | undefined {
  const kind = kindOf(machine);
  return kind.type === "store" ? kind.expiries : undefined;
}
