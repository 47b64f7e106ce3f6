import type { Command } from "../shared/replica/state-machine/command.ts";
import type { SimulatedCluster } from "./cluster/machine.ts";
import type { Faults } from "./faults/faults.ts";

/** Faults and checks that a workload adds to the run of a cluster or of a group. */
export interface WorkloadScenario {
  /** Called when the faults begin. */
  start(cluster: SimulatedCluster, faults: Faults): void;
  endFaults(): void;
  /** Runs the scenario's checks after the cluster has recovered and the clients have stopped. Throws a Violation. */
  settle(): Promise<void>;
  /** See `rollBackDurableObjects`. */
  readonly write: (value: string) => Command;
}
