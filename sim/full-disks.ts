import type { Cluster } from "./machine.ts";
import { Random } from "./random.ts";
import { duringFaults } from "./world.ts";

/** Milliseconds. */
const meanGapMs = 2500;
const fullForMs = { low: 100, high: 2500 };

/** In a quarter of the runs disks are full for a while: one of them, some or all. Returns what ends that. */
export function fillDisks(seed: number, cluster: Cluster): () => void {
  const random = new Random(seed, "full disks");
  const { machines, scheduler, counts } = cluster;
  if (random.chance(0.25)) duringFaults(cluster, random, meanGapMs, fill);
  return () => {
    for (const machine of machines) machine.hasFullDisk = false;
  };

  function fill(): void {
    counts.add("full disks");
    for (const machine of random.shuffle(machines).slice(0, random.int(1, machines.length))) {
      machine.hasFullDisk = true;
      scheduler.after(random.between(fullForMs.low, fullForMs.high), () => {
        machine.hasFullDisk = false;
      });
    }
  }
}
