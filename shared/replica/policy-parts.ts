import type { NodeId } from "../raft/types.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { RaftReader } from "./core.ts";
import type { DiskQuota } from "./disk/disk-quota.ts";
import type { LogClock } from "./log/log-clock.ts";
import type { LogTail } from "./log/log-tail.ts";
import type { Availability, Outbox } from "./neighbors.ts";
import type { NodeReporter } from "./observe/node-reporter.ts";
import type { ReplicaOptions } from "./options.ts";
import type { Policy } from "./policy.ts";
import type { Clock } from "./ports.ts";
import type { Reads } from "./reads/reads.ts";
import type { UndecidedCommands } from "./reads/undecided-commands.ts";
import type { Services } from "./services.ts";
import type { Applier } from "./state-machine/applier.ts";
import type { Fitness } from "./state-machine/fitness.ts";
import type { MachineKind } from "./state-machine/kind.ts";
import type { Turns } from "./turns.ts";
import type { Appender } from "./writes/appender.ts";

/** What a policy and its services may use. `kind` is that of the instance that the user passed, which may wrap another. */
export interface PolicyParts<Kind extends MachineKind = MachineKind> {
  readonly kind: Kind;
  readonly id: NodeId;
  readonly rpcBase: number;
  readonly options: ReplicaOptions;
  readonly clock: Clock;
  readonly logClock: LogClock;
  readonly raft: RaftReader;
  readonly log: LogStore;
  readonly tail: LogTail;
  readonly applier: Applier;
  readonly undecided: UndecidedCommands;
  readonly fitness: Fitness;
  readonly diskQuota: DiskQuota;
  readonly appender: Appender;
  readonly reads: Reads;
  readonly outbox: Outbox;
  readonly availability: Availability;
  readonly reporter: NodeReporter;
  readonly services: Services;
  readonly turns: Turns;
}

/** The kind of a state machine that has a policy of its own. */
export interface KindWithPolicy extends MachineKind {
  /** Returns the rules for its commands and reads, and attaches its services. Called at each start of a replica. */
  createPolicy(parts: PolicyParts): Policy;
}

export function createPolicy(parts: PolicyParts): Policy {
  return (parts.kind as Partial<KindWithPolicy>).createPolicy?.(parts) ?? {};
}
