import type { SimulatedCluster } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import { Random } from "../random.ts";
import type { Faults } from "./faults.ts";
import { refuseDirectory, refusedKinds } from "./refused-directory.ts";

/** The shares of runs with lost disks, and with each kind of refused directory. */
const lostShare = 0.12;
const refusedShare = 0.06;

/**
 * Faults of whole data directories: lost disks, or one kind of refused directory. A run has at most one of these,
 * because two together could lose committed data.
 *
 * Returns a predicate: whether members may change now. They may not until a refused directory has learned of its
 * refusal, which needs its peers.
 */
export function startDirectoryFaults(seed: number, cluster: SimulatedCluster, faults: Faults): () => boolean {
  const lost = new Random(seed, "directory faults");
  const refused = new Random(seed, "copied directories");
  if (cluster.machines.length < 3) return () => true;
  if (lost.chance(lostShare)) {
    loseDisks(lost, cluster);
    return () => true;
  }
  // Durable Objects get no refused directory, because the platform never copies them.
  if (cluster.machines.some(({ options }) => options.runsAsDurableObject)) return () => true;
  const kind = refusedKinds[Math.floor(refused.float() / refusedShare)];
  return kind === undefined ? () => true : refuseDirectory(kind, refused, cluster, faults);
}

const latestLossMs = 12_000;
const meanAfterFoundingMs = [0.5, 5, 40, 300];

/**
 * A machine loses its disk permanently; in clusters of five sometimes two do. Half of the losses follow the first entry
 * that any node writes, so that they hit the founding. The others come at any time.
 *
 * The guarantee: while a majority of the listed machines keep their disks, no acknowledged write is lost, and the
 * remaining machines do not found a second cluster. They serve if they are a majority of the members in their newest
 * log. A listed machine that was not added before the loss has no vote yet. Then there may be no majority, and the
 * cluster is unavailable.
 *
 * A machine that never returns cannot violate anything, so the invariants still count what its disk held.
 */
function loseDisks(random: Random, cluster: SimulatedCluster): void {
  const { machines, scheduler, monitor, counts } = cluster;
  const losses = random.int(1, Math.floor((machines.length - 1) / 2));
  for (let loss = 0; loss < losses; loss++) {
    if (random.chance(0.5)) scheduler.at(random.between(0, latestLossMs), () => lose("later"));
    else {
      const afterMs = random.exponential(random.pick(meanAfterFoundingMs));
      monitor.onFounding.push(() => scheduler.after(afterMs, () => lose("while founding")));
    }
  }

  function lose(when: string): void {
    const candidates = machines.filter(({ process }) => process !== null);
    if (cluster.faultsHaveEnded || candidates.length === 0) return;
    const machine = pickMachine(candidates, random, 0.4);
    monitor.does(machine.id, "loses its disk");
    counts.add(`lost disks, ${when}`);
    machine.loseDisk();
  }
}
