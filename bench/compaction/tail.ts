import { setTimeout as sleep } from "node:timers/promises";
import { load, putEveryKey, send } from "../compare/speed.ts";
import { inTurn, quantiles, sum, whole } from "../support/figures.ts";
import { readFlags } from "../support/flags.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import type { BenchCluster } from "../systems/clusters.ts";
import { RaftLiteCluster } from "../systems/clusters.ts";
import { contendersOf, withClusters } from "../systems/contenders.ts";
import { PUT } from "../systems/requests.ts";

const USAGE = `npm run bench -- tail [--rates 500,2000] [--rounds 2] [--seconds 45] [--beside etcd] [--with COMMIT]

Sends half gets and half puts at random times, and counts each latency from the planned time. The systems alternate in rounds. Before
each round, Raft Lite's log is filled so far that a compaction falls into the round. Linux only.`;

const flags = readFlags(USAGE, { rates: "500,2000", rounds: 2, seconds: 45, beside: "etcd", with: "" });

const MIXED = { ...PUT, isMixed: true };
const CLIENTS = 256;
const PUTS_PER_STEP = 2000;
/** About as many as Raft Lite needs for two compactions. */
const WARM_UP_PUTS = 100_000;
const LEAD_IN_MS = 1000;
/** The time that a compaction gets to move the start of the log. */
const SETTLE_MS = 300;

/** Returns the position of the leader's oldest command, and the number of commands in its log. */
async function logOf(cluster: RaftLiteCluster): Promise<{ start: number; length: number }> {
  const port = cluster.port(await cluster.ready());
  const reply = await fetch(`http://127.0.0.1:${port}/status?log=all`);
  const { logStart, log } = (await reply.json()) as { logStart: number; log: unknown[] };
  return { start: logStart, length: log.length };
}

/** Returns the log's length at the next compaction. */
async function putUntilCompaction(cluster: RaftLiteCluster): Promise<number> {
  const { start, length } = await logOf(cluster);
  for (let puts = 0; puts < WARM_UP_PUTS; puts += PUTS_PER_STEP) {
    await send(cluster, PUT, 64, PUTS_PER_STEP);
    await sleep(SETTLE_MS);
    if ((await logOf(cluster)).start > start) return length + puts;
  }
  throw new Error("the log was not compacted");
}

const longestLogs = new Map<BenchCluster, number>();

async function warmUp(cluster: BenchCluster): Promise<void> {
  await cluster.createKeys(10_000);
  await putEveryKey(cluster);
  if (cluster instanceof RaftLiteCluster) {
    longestLogs.set(cluster, await putUntilCompaction(cluster));
    await send(cluster, PUT, 64, WARM_UP_PUTS / 2);
  } else await send(cluster, PUT, 64, WARM_UP_PUTS);
  await send(cluster, MIXED, 8, 8000);
  await sleep(10 * SETTLE_MS);
}

async function measure(cluster: BenchCluster, perSecond: number) {
  const leader = await cluster.ready();
  const isOurs = cluster instanceof RaftLiteCluster;
  if (isOurs) {
    const putsAhead = longestLogs.get(cluster)! - (await logOf(cluster)).length;
    const missing = Math.round(putsAhead - (perSecond * flags.seconds) / 4);
    if (missing > PUTS_PER_STEP) await send(cluster, PUT, 64, missing);
  }
  const logStart = async (): Promise<number> => (isOurs ? (await logOf(cluster)).start : 0);
  const before = await logStart();
  await cluster.idle();
  const job = { dialect: cluster.dialect, workload: MIXED, ports: [cluster.port(leader)], clients: CLIENTS };
  const result = await load({ ...job, perSecond, warmUpMs: LEAD_IN_MS, measureMs: 1000 * flags.seconds });
  return { ...result, compactions: Number((await logStart()) > before) };
}

await withClusters(contendersOf(flags, USAGE), async (clusters) => {
  for (const cluster of clusters) await warmUp(cluster);
  console.log(
    markdownHead([
      "Calls per second",
      "System",
      "p50 (ms)",
      "p99",
      "p99.9",
      "Slowest",
      "Rounds with a compaction",
      "Failed",
    ]),
  );
  for (const perSecond of flags.rates.split(",").map(Number)) {
    for (const [{ name }, rounds] of await inTurn(clusters, flags.rounds, (one) => measure(one, perSecond))) {
      const latencies = rounds.flatMap(({ latenciesMs = [] }) => latenciesMs);
      const times = quantiles(latencies, 0.5, 0.99, 0.999, 1).map((ms) =>
        ms < 10 ? ms.toFixed(1) : whole(ms),
      );
      const counts = (["compactions", "failed"] as const).map((count) =>
        whole(sum(rounds.map((one) => one[count]))),
      );
      console.log(markdownRow([whole(perSecond), name, ...times, ...counts]));
    }
  }
});
