import type { NodeId } from "../../shared/raft/types.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";
import { isolated } from "./partitions.ts";

const meanGapMs = 4000;
const rejectsMs = { low: 300, high: 3000 };

/**
 * Tests which outcome a follower reports for forwarded commands whose pipelined RPCs break. Simulates a firewall that resets
 * the follower's connections just after it has sent such commands. The firewall then refuses new connections for a while, so
 * that a successful retry cannot hide a wrong outcome.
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
