import type { SimulatedCluster } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";

/**
 * Each run picks one of `gapsMs` as the mean time between clock jumps. Each jump picks one of `maxStepsMs` as its maximum
 * size.
 */
const gapsMs = [300, 1000, 5000];
const maxStepsMs = [500, 30_000, 3_600_000, 30 * 86_400_000];

/** Makes `Date.now()` jump forward and back, on one Durable Object or on all. */
export function stepClocks(seed: number, cluster: SimulatedCluster): void {
  const random = new Random(seed, "clock steps");
  const { machines, monitor, counts } = cluster;
  duringFaults(cluster, random, random.pick(gapsMs), () => {
    const maxMs = random.pick(maxStepsMs);
    const byMs = Math.round(random.between(-maxMs, maxMs));
    counts.add(`objects: clock steps ${byMs > 0 ? "forward" : "back"}`);
    for (const { id, options } of random.chance(0.3) ? machines : [pickMachine(machines, random, 0.7)]) {
      monitor.does(id, "fault: clock step", { byMs });
      options.clock.stepWallTime(byMs);
    }
  });
}
