import type { SimulatedCluster } from "../cluster/machine.ts";
import type { MachineClock } from "../cluster/machine-clock.ts";
import { duringFaults } from "../cluster/world.ts";
import type { Random } from "../random.ts";

/** Each run picks one of these values as the mean time between clock jumps. */
const gapsMs = [1500, 5000, 50_000];
const stepsMs = [3000, 30_000, 3_600_000];
/** How long a clock stays wrong: for a moment, for some requests, or permanently. */
const lastingMs = [50, 2000, null];

/** At random times, makes the wall clock jump forward or back, either on one Cloudflare Worker or member, or on all of them. */
export function stepClocks(cluster: SimulatedCluster, clocks: readonly MachineClock[], random: Random): void {
  const { scheduler, counts, monitor } = cluster;
  duringFaults(cluster, random, random.pick(gapsMs), () => {
    const stepped = random.chance(0.2) ? clocks : [random.pick(clocks)];
    const step = (byMs: number) => {
      monitor.does("-", "fault: wrong clock", { byMs, clocks: stepped.map((one) => clocks.indexOf(one)) });
      for (const clock of stepped) clock.stepWallTime(byMs);
    };
    const byMs = random.pick(stepsMs) * random.pick([1, -1]);
    const forMs = random.pick(lastingMs);
    step(byMs);
    counts.add("wrong clocks");
    if (forMs !== null) scheduler.after(random.between(0, forMs), () => step(-byMs));
  });
}
