import { logStartAt } from "../../test/system/compat/support/long-log.ts";
import { RaftLiteCluster } from "../clusters.ts";
import { HOW_TO_INSTALL } from "../contenders.ts";
import { inTurn, sum, whole } from "../figures.ts";
import { LEAST_COST_RATIO } from "../goals.ts";
import { load } from "../load.ts";
import { PUT } from "../requests.ts";
import type { Goal } from "../results.ts";
import { measureOnce } from "../speed.ts";
import { EtcdCluster, etcdVersion } from "../systems/etcd.ts";
import { noted } from "./harness.ts";

const SCENARIO = { workload: PUT, clients: 64, at: "leader" } as const;
/** Many short ones, because the machine's speed changes within seconds. */
const ROUNDS = 20;
const WARM_UP_PUTS = 600_000;
const ROUND_PUTS = 25_000;

/** Processor time of a put at all three members, while Raft Lite's nodes shorten their logs. */
export async function* besideEtcd(scale: number): AsyncGenerator<Goal> {
  const version = etcdVersion();
  if (version === null) throw new Error(`etcd is not installed (${HOW_TO_INSTALL})`);
  await using own = new RaftLiteCluster();
  await using other = new EtcdCluster();
  const ports = [own.port(await own.start())];
  await other.start();
  const job = { ...SCENARIO, dialect: own.dialect, ports, warmUpMs: 0, measureMs: 600_000 } as const;
  const { count, elapsedMs } = await load({ ...job, requests: Math.ceil(WARM_UP_PUTS * scale) });
  await measureOnce(other, SCENARIO, { warmUpMs: 0, roundMs: 5000 });
  // Sizes are in puts, so that logs are shortened on a slow machine too.
  const roundMs = (ROUND_PUTS * scale * elapsedMs) / count;
  const url = `http://127.0.0.1:${own.port(await own.ready())}`;
  const before = await logStartAt(url);
  const samples = await inTurn([own, other], ROUNDS, async (cluster) => {
    const sample = await measureOnce(cluster, SCENARIO, { warmUpMs: 400, roundMs });
    if (sample.failed > 0) throw new Error(`${sample.failed} puts to ${cluster.name} failed`);
    return sample.serversUs;
  });
  const passed = (await logStartAt(url)) - before;
  if (passed === 0) throw new Error("too few puts for a round of compaction: raise --scale");
  yield noted("commands that compaction passed meanwhile", whole(passed));
  // Means, because only some rounds have compaction in them.
  const [ours, theirs] = [sum(samples.get(own)!) / ROUNDS, sum(samples.get(other)!) / ROUNDS];
  yield {
    name: `processor time of a put, etcd ${version} / Raft Lite`,
    measured: `${theirs.toFixed(1)} µs / ${ours.toFixed(1)} µs = ${(theirs / ours).toFixed(2)}`,
    wanted: `at least ${LEAST_COST_RATIO}`,
    met: theirs / ours >= LEAST_COST_RATIO,
  };
}
