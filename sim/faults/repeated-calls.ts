import type { NodeId } from "../../shared/raft/types.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";

/** The fraction of runs in which a proxy silently retries RPCs. */
const share = 0.15;
const meanGapMs = 1000;
const meanUntilCrashMs = 2;
const downMs = { low: 1, high: 40 };

/**
 * Whether the run of this seed has a proxy that retries RPCs (see `repeatCalls`).
 *
 * @internal
 */
export function repeatsCalls(seed: number): boolean {
  return new Random(seed, "repeated calls").chance(share);
}

/**
 * In some runs, sends RPCs through a proxy that silently retries a request when its connection breaks. In those runs,
 * leaders crash just after receiving a request, and restart soon. The restarted node may reject the retry although the first
 * attempt took effect, so the sender must not conclude that nothing was executed.
 */
export function repeatCalls(seed: number, cluster: SimulatedCluster): void {
  const { machines, network, scheduler, monitor, counts } = cluster;
  const random = new Random(seed, "repeated calls");
  if (machines.length === 1 || network.deliversOnce || !random.chance(share)) return;
  network.repeatsBroken = true;
  duringFaults(cluster, random, meanGapMs, () => {
    network.onRequest = crashLeader;
  });

  function crashLeader(id: NodeId): void {
    const machine = machines.find((one) => one.id === id);
    if (!machine?.isLeader) return;
    network.onRequest = null;
    scheduler.after(random.exponential(meanUntilCrashMs), () => {
      if (cluster.faultsHaveEnded || machine.process === null) return;
      monitor.does(id, "crashes after a request");
      counts.add("crashes after a request");
      machine.crash(false);
      scheduler.after(random.between(downMs.low, downMs.high), () => machine.start());
    });
  }
}
