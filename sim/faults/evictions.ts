import type { SimulatedCluster } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import { durableObjectsAmong, SimulatedDurableObject } from "../cluster/simulated-durable-object.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";

/** Mean times between evictions or instance replacements. Each run picks one value from each list of gaps. */
const quiescedGapsMs = [30, 300];
const awakeGapsMs = [300, 1000, 4000];
const replacedGapsMs = [200, 600, 2000];
const maxPausesMs = [0, 0, 50, 1000];
const maxReplacedRunMs = 2500;

/**
 * Evicts Durable Objects at random, whether quiesced or awake, and replaces instances that are still running. For `rate`,
 * see `SimulationOptions.faultRate`.
 */
export function evictDurableObjects(seed: number, cluster: SimulatedCluster, rate = 1): void {
  const random = new Random(seed, "evictions");
  const { machines, counts } = cluster;
  counts.add("clusters of objects");

  duringFaults(cluster, random, random.pick(quiescedGapsMs), () => {
    for (const durableObject of durableObjectsAmong(machines))
      if (durableObject.node?.isQuiesced && random.chance(0.5)) durableObject.evict();
  });

  duringFaults(cluster, random, random.pick(awakeGapsMs) / rate, () => {
    const chosen = random.chance(0.3) ? machines : [pickMachine(machines, random, 0.5)];
    const evicted = chosen.filter((durableObject) => durableObject.evict());
    if (evicted.length > 1) counts.add("objects: all evicted at once");
  });

  duringFaults(cluster, random, random.pick(replacedGapsMs) / rate, () => {
    const durableObject = pickMachine(machines, random, 0.6);
    if (!(durableObject instanceof SimulatedDurableObject)) return;
    durableObject.replaceInstance({
      pausedMs: random.between(0, random.pick(maxPausesMs)),
      runsMs: random.between(0, maxReplacedRunMs),
      writeFails: random.chance(0.2),
    });
  });
}
