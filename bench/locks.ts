import { setImmediate as nextTurn } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import type { Recorder } from "./recorder.ts";
import type { Figures } from "./results.ts";
import { LOCK_CONTENDERS } from "./results.ts";
import type { Pace } from "./speed.ts";
import { warmUpOf } from "./speed.ts";

/**
 * Measures lock contention: clients repeatedly acquire one lock and release it at once. Each client connects to the leader,
 * and has its own session or lease.
 */

/**
 * The minimum number of lock acquisitions in a round. A contender's first acquisition may be slow, because it may create a
 * session. With ten acquisitions per contender, that cost has little effect on the average.
 */
const MIN_TURNS = 10 * LOCK_CONTENDERS;

export async function measureLocks(
  recorder: Recorder,
  clusters: readonly BenchCluster[],
  { rounds, roundMs, warmUpMs }: Pace,
): Promise<void> {
  const cold = clusters.filter(({ warmsUp }) => warmsUp);
  await recorder.prepare("lock", cold, (cluster) => contend(cluster, warmUpOf(cluster, 2 * warmUpMs)));
  await recorder.measure("lock", clusters, rounds, (cluster) => contend(cluster, roundMs));
}

/** Measures one round of lock contention. Throws if two contenders hold the lock at the same time. */
async function contend(cluster: BenchCluster, roundMs: number): Promise<Partial<Figures>> {
  const leader = await cluster.ready();
  const users = await Promise.all(Array.from({ length: LOCK_CONTENDERS }, () => cluster.lockUser(leader)));
  let turns = 0;
  let handOvers = 0;
  let lastHolder = -1;
  let isHeld = false;
  let hasFailed = false;
  const beforeUs = cluster.cpuUs();
  const startedAt = performance.now();
  try {
    await Promise.all(
      users.map(async (user, at) => {
        while (!hasFailed && (turns < MIN_TURNS || performance.now() < startedAt + roundMs)) {
          const lock = await user.lock("lock");
          if (isHeld) throw new Error("a lock has two holders");
          isHeld = true;
          turns++;
          // Count only changes of the holder. Consul's lock has no queue, so the previous holder may acquire it again.
          if (at !== lastHolder) handOvers++;
          lastHolder = at;
          await nextTurn();
          isHeld = false;
          await lock.release();
        }
      }),
    );
    const perSecond = (1000 * handOvers) / (performance.now() - startedAt);
    return { perSecond, serversUs: (cluster.cpuUs() - beforeUs) / handOvers };
  } catch (error) {
    hasFailed = true;
    throw error;
  } finally {
    await Promise.all(users.map((user) => user.end?.()));
  }
}
