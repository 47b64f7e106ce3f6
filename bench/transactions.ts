import { setTimeout as sleep } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import type { Recorder } from "./recorder.ts";
import type { Workload } from "./requests.ts";
import { BATCH, KEY_COUNT, PUT, TRANSACTION } from "./requests.ts";
import type { Pace, Sample } from "./speed.ts";
import { sampleOf, send, warmUpWith } from "./speed.ts";

/**
 * Measures transactions. Each round first writes every key with an individual put, and then measures transactions that
 * overwrite every key once. Only once, because a repeated transaction would find its old values stored side by side, and
 * would look too cheap.
 */

const CLIENTS = 16;
const PUT_CLIENTS = 128;
/**
 * etcd commits to its database up to 100 ms after a write. The benchmark waits this long, so that the processor time of that
 * commit is counted with the write.
 */
const DEFERRED_MS = 120;

export async function measureTransactions(
  recorder: Recorder,
  clusters: readonly BenchCluster[],
  pace: Pace,
): Promise<void> {
  for (const [name, workload] of [
    ["transaction", TRANSACTION],
    ["batch", BATCH],
  ] as const) {
    const able = await warmUpWith(
      recorder,
      name,
      clusters,
      { workload, clients: CLIENTS, at: "leader" },
      pace,
    );
    await recorder.measure(name, able, pace.rounds, (cluster) => overwrite(cluster, workload));
  }
}

async function overwrite(cluster: BenchCluster, workload: Workload): Promise<Sample> {
  await send(cluster, PUT, PUT_CLIENTS, KEY_COUNT);
  await finishWrites(cluster);
  let beforeUs = 0;
  const result = await send(cluster, workload, CLIENTS, Math.floor(KEY_COUNT / workload.putsPerWrite), () => {
    beforeUs = cluster.cpuUs();
  });
  await finishWrites(cluster);
  return sampleOf(result, cluster.cpuUs() - beforeUs);
}

async function finishWrites(cluster: BenchCluster): Promise<void> {
  await sleep(DEFERRED_MS);
  await cluster.idle();
}
