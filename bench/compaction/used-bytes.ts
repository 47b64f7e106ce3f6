import { setTimeout as sleep } from "node:timers/promises";
import type { RaftLiteCluster } from "../systems/clusters.ts";

export async function usedBytes(cluster: RaftLiteCluster, member: number): Promise<number> {
  return (await cluster.metrics(member)).get("disk_used_bytes")!;
}

/** Counts the compactions that shrink a member's data by a tenth or more while `work` runs. */
export async function countCompactions(
  cluster: RaftLiteCluster,
  member: number,
  work: Promise<unknown>,
): Promise<number> {
  const ended = work.then(() => true);
  let [count, peak, isFalling, before] = [0, 0, false, 0];
  do {
    const used = await usedBytes(cluster, member);
    if (isFalling && used > before) [peak, isFalling] = [0, false];
    if (!isFalling && used < 0.9 * peak) [count, isFalling] = [count + 1, true];
    [peak, before] = [Math.max(peak, used), used];
  } while (!(await Promise.race([ended, sleep(1000, false)])));
  return count;
}
