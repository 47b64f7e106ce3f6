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
  /** The nodes' flight recordings, or null if recording is off. */
  readonly recordings: Recordings | null;
  /** True once fault injection has stopped. The nodes then recover, and their states are compared. */
  faultsHaveEnded: boolean;
}

/** Calls `cause` repeatedly at random intervals, until fault injection ends. */
export function duringFaults(world: World, random: Random, meanGapMs: number, cause: () => void): void {
  world.scheduler.after(random.exponential(meanGapMs), () => {
    if (world.faultsHaveEnded) return;
    cause();
    duringFaults(world, random, meanGapMs, cause);
  });
}
