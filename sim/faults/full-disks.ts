import type { SimulatedCluster } from "../cluster/machine.ts";
import { LARGE_QUOTA } from "../cluster/machine-disk.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";

/**
 * A quota below the size of the empty tables, so that the disk counts as full at once. sim/space has the runs in which real
 * data fills the quota.
 */
const FULL_QUOTA = 16 << 10;

/** The mean time between two injected full-disk faults. */
const meanGapMs = 2500;
const fullForMs = { low: 100, high: 2500 };
/**
 * The time within which all nodes notice a changed quota. A node polls its disk ten times a second, and its peers learn the
 * result with the next message.
 */
const noticedWithinMs = 500;

/**
 * In a quarter of the runs, temporarily makes the quota too small on one, some or all machines. The returned function
 * restores the quotas, and returns the time until which nodes may still reject values.
 */
export function fillDisks(seed: number, cluster: SimulatedCluster): () => number {
  const random = new Random(seed, "full disks");
  const { machines, scheduler, counts } = cluster;
  let fullUntil = Number.NEGATIVE_INFINITY;
  if (random.chance(0.25)) duringFaults(cluster, random, meanGapMs, fill);
  return () => {
    for (const machine of machines) machine.disk.quota = LARGE_QUOTA;
    return Math.min(fullUntil, scheduler.now) + noticedWithinMs;
  };

  function fill(): void {
    counts.add("full disks");
    for (const machine of random.shuffle(machines).slice(0, random.int(1, machines.length))) {
      machine.disk.quota = FULL_QUOTA;
      const forMs = random.between(fullForMs.low, fullForMs.high);
      fullUntil = Math.max(fullUntil, scheduler.now + forMs);
      scheduler.after(forMs, () => {
        machine.disk.quota = LARGE_QUOTA;
      });
    }
  }
}
