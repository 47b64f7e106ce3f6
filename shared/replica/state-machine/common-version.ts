import { RaftLiteError } from "../../errors.ts";
import { refusal } from "../../protocol/refusal.ts";
import {
  CLUSTER_VERSION_WITH_CHANGES,
  FIRST_CLUSTER_VERSION,
  knowsClusterVersion,
} from "../../raft/cluster-version.ts";
import type { Configuration } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { Command } from "./command.ts";
import { kindOf } from "./kind.ts";
import type { StateMachine } from "./state-machine.ts";

/**
 * Tracks the state machine version that all members run, as of the last applied entry. During a rolling upgrade, nodes run
 * different programs, and each entry must still have the same effect on all of them. Three rules ensure that:
 *
 * - A command that a later version added is refused, even by a program that knows it.
 * - A program older than the common version stops applying, because it may not know the next command.
 * - A program also stops at a command that it does not know at all. The node that accepted the command knew it, so this
 *   program is older, or has lost a command. (Not at cluster version 1, where members accept commands that they do not know.)
 */
export class CommonVersion {
  /** Why this program cannot apply the next entry; null if it can. */
  problem: string | null = null;
  /** The cluster version as of the last applied entry. */
  clusterVersion: number = FIRST_CLUSTER_VERSION;
  /** The version that all members run, as of the last applied entry. */
  version = 1;
  /**
   * Whether the log is at the cluster version of another kind of state machine: an object's, or that of a store with expiries.
   */
  lacksClusterVersion = false;
  readonly #stateMachine: StateMachine;
  #configuration: Configuration | undefined;

  /** `configuration`: the last one that was applied. */
  constructor(stateMachine: StateMachine, configuration: Configuration | undefined) {
    this.#stateMachine = stateMachine;
    this.follow(configuration);
  }

  /** Updates the cluster version and the state machine version from an applied configuration. */
  follow(configuration: Configuration | undefined): void {
    this.#configuration = configuration;
    this.clusterVersion = configuration?.level ?? FIRST_CLUSTER_VERSION;
    this.version = configuration?.stateMachineVersion ?? 1;
    this.lacksClusterVersion = !knowsClusterVersion(
      kindOf(this.#stateMachine).knownClusterVersion,
      this.clusterVersion,
    );
    this.#stateMachine.followLevel?.(this.clusterVersion);
    const { version: own = 1 } = this.#stateMachine;
    if (this.version > own)
      this.problem = `all members ran version ${this.version} of the state machine, and it knows version ${own}`;
    if (this.lacksClusterVersion)
      this.problem =
        this.clusterVersion === CLUSTER_VERSION_WITH_CHANGES
          ? "the data was converted by defineObject, which this program does not use"
          : "the data is that of a key-value store with keys that expire, which this program cannot run";
  }

  /** Whether this program can apply the entry. If it cannot, this sets `problem`. */
  admits({ index, kind, data }: LogEntry): boolean {
    if (this.problem !== null) return false;
    if (kind !== "command" || this.clusterVersion === FIRST_CLUSTER_VERSION) return true;
    if (this.#stateMachine.since?.(data.schema, data.bytes) !== null) return true;
    this.problem = `it does not know the command "${nameOf(this.#stateMachine, data)}" at Raft index ${index}`;
    return false;
  }

  /** Applies an admitted command, or refuses it if it belongs to a version that is not in force yet. */
  apply(entry: LogEntry): unknown {
    return newerVersion(this.#stateMachine, entry.data, this.version) !== null
      ? refusal(unknownCommandError(this.#stateMachine, entry.data))
      : this.#stateMachine.apply({ ...entry, clusterId: this.#configuration?.clusterId });
  }
}

/** The version that introduced a command, if that is later than `version`; otherwise null. */
export function newerVersion(
  stateMachine: StateMachine,
  { schema, bytes }: Command,
  version: number,
): number | null {
  // Fast path: if the cluster is already at this program's version, as it usually is, no known command can be newer.
  if (version >= (stateMachine.version ?? 1)) return null;
  const since = stateMachine.since?.(schema, bytes) ?? 1;
  return since > version ? since : null;
}

export function unknownCommandError(stateMachine: StateMachine, command: Command): RaftLiteError {
  const message = `no command is called "${nameOf(stateMachine, command)}"`;
  return new RaftLiteError("unknown-command", message, { status: 400, details: { outcome: "none" } });
}

function nameOf(stateMachine: StateMachine, { schema, bytes }: Command): string {
  const [name = ""] = /\S+/.exec(stateMachine.describe(schema, bytes)) ?? [];
  return name.slice(0, 100);
}
