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
 * Returns a function that says whether membership changes are allowed now. They must wait until the refused node has learned
 * of its refusal, because it depends on its current peers to tell it.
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
const meanAfterBootstrapMs = [0.5, 5, 40, 300];

/**
 * Destroys a minority of the machines together with their disks. Half of the losses happen just after the first log entry is
 * written, to disturb the bootstrap. The other losses happen at any time.
 *
 * Safety must hold: no acknowledged write is lost, and the survivors do not bootstrap a second cluster. Availability is
 * required only if the survivors are a majority of the voters in their newest log. For example, if A and B bootstrap the
 * cluster and B is lost before C has become a voter, then A and C stay unavailable.
 *
 * The invariants still count the entries on a lost disk as durable copies. That is safe, because the machine never returns,
 * and so cannot vote as if it lacked them.
 */
function loseDisks(random: Random, cluster: SimulatedCluster): void {
  const { machines, scheduler, monitor, counts } = cluster;
  const losses = random.int(1, Math.floor((machines.length - 1) / 2));
  for (let loss = 0; loss < losses; loss++) {
    if (random.chance(0.5)) scheduler.at(random.between(0, latestLossMs), () => lose("later"));
    else {
      const afterMs = random.exponential(random.pick(meanAfterBootstrapMs));
      monitor.onBootstrap.push(() => scheduler.after(afterMs, () => lose("while founding")));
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
