import type { SimulatedCluster } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import { Random } from "../random.ts";
import type { Faults } from "./faults.ts";
import { refuseDirectory, refusedKinds } from "./refused-directory.ts";

/**
 * The fraction of runs with lost disks, and the fraction with each kind of data directory that peers must refuse (wiped,
 * restored or cloned).
 */
const lostShare = 0.12;
const refusedShare = 0.06;

/**
 * Injects faults of whole data directories: either lost disks, or a wiped, restored or cloned directory that the peers must
 * refuse. A run has at most one kind, because two kinds together could lose committed data.
 *
 * Returns a function that says whether membership changes are allowed now. They are not allowed until the refused node has
 * learned of its refusal, because it learns that from its peers.
 */
export function startDirectoryFaults(seed: number, cluster: SimulatedCluster, faults: Faults): () => boolean {
  const lost = new Random(seed, "directory faults");
  const refused = new Random(seed, "copied directories");
  if (cluster.machines.length < 3) return () => true;
  if (lost.chance(lostShare)) {
    loseDisks(lost, cluster);
    return () => true;
  }
  // Do not inject wiped or copied data directories into Durable Objects, because the platform never copies a Durable Object.
  if (cluster.machines.some(({ options }) => options.runsAsDurableObject)) return () => true;
  const kind = refusedKinds[Math.floor(refused.float() / refusedShare)];
  return kind === undefined ? () => true : refuseDirectory(kind, refused, cluster, faults);
}

const latestLossMs = 12_000;
const meanAfterFoundingMs = [0.5, 5, 40, 300];

/**
 * Makes a machine lose its disk permanently, or sometimes two machines in a cluster of five. Half of the losses happen just
 * after the first log entry is written, so that they hit the bootstrap. The other losses happen at any time.
 *
 * The guarantee: while a majority of the machines in the peer list keep their disks, no acknowledged write is lost, and the
 * remaining machines do not bootstrap a second cluster. They serve if they are a majority of the members in their newest
 * log. A machine in the peer list has no vote if it was not added before the loss. Then there may be no majority, and the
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
