import type { NodeId } from "../../shared/raft/types.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";
import { isolated } from "./partitions.ts";

const meanGapMs = 4000;
const rejectsMs = { low: 300, high: 3000 };

/**
 * Simulates a firewall that resets the connections of a follower that has just pipelined commands, and refuses new
 * connections for a while. No retry leaves that node, so the outcome of its commands depends only on the broken RPCs.
 */
export function resetConnections(seed: number, cluster: SimulatedCluster): void {
  const { network, scheduler, monitor, counts } = cluster;
  const random = new Random(seed, "reset connections");
  duringFaults(cluster, random, meanGapMs, () => {
    network.onPipelinedCommands = (id) => {
      network.onPipelinedCommands = null;
      scheduler.after(0, () => reset(id));
    };
  });

  function reset(id: NodeId): void {
    if (cluster.faultsHaveEnded) return;
    monitor.does(id, "fault: reset connections");
    counts.add("fault: reset connections");
    const end = network.reject((from, to) => !cluster.faultsHaveEnded && isolated(id)(from, to));
    scheduler.after(random.between(rejectsMs.low, rejectsMs.high), end);
  }
}
