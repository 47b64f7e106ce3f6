import type { Recordings } from "../checkers/recordings.ts";
import type { Counts } from "../counts.ts";
import type { Monitor } from "../invariants/monitor.ts";
import type { Random } from "../random.ts";
import type { SimulatedNetwork } from "./network.ts";
import type { Scheduler } from "./scheduler.ts";

/** What the machines of a simulation share. */
export interface World {
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly monitor: Monitor;
  readonly counts: Counts;
  /** null: nothing is recorded. */
  readonly recordings: Recordings | null;
  /** No new faults: the nodes recover and are compared. */
  faultsHaveEnded: boolean;
}

/** Calls `cause` again and again, at random times, until the faults end. */
export function duringFaults(world: World, random: Random, meanGapMs: number, cause: () => void): void {
  world.scheduler.after(random.exponential(meanGapMs), () => {
    if (world.faultsHaveEnded) return;
    cause();
    duringFaults(world, random, meanGapMs, cause);
  });
}
