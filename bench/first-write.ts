import { setTimeout as sleep } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import { MEMBERS, RaftLiteCluster } from "./clusters.ts";
import type { Contender } from "./contenders.ts";
import { inTurn, spread } from "./figures.ts";
import { PUT } from "./requests.ts";
import type { StartRow } from "./results.ts";
import { measureOnce } from "./speed.ts";

/** The time from starting three members without data to their first acknowledged write, and what a put costs right after. */

const PUT_EVERY_MS = 20;
const ANSWER_WITHIN_MS = 1000;
const START_WITHIN_MS = 60_000;

export async function measureStarts(
  contenders: readonly Contender[],
  runs: number,
  progress: (line: string) => void,
): Promise<StartRow[]> {
  const measured = await inTurn(contenders, runs, async (contender) => {
    await using cluster = contender.create();
    const firstWriteMs = await timeToFirstWrite(cluster);
    const scenario = { workload: PUT, clients: 64, at: "leader" } as const;
    const { serversUs } = await measureOnce(cluster, scenario, { warmUpMs: 0, roundMs: 1000 });
    progress(`${cluster.name}: first write after ${firstWriteMs.toFixed(0)} ms`);
    return { firstWriteMs, serversUs };
  });
  return [...measured].map(([{ name }, own]) => ({
    system: name,
    firstWriteMs: spread(own.map(({ firstWriteMs }) => firstWriteMs)),
    coldPutUs: spread(own.map(({ serversUs }) => serversUs)),
  }));
}

/** Puts do not wait for each other, because a member without a leader may hold a put for long. */
async function timeToFirstWrite(cluster: BenchCluster): Promise<number> {
  await cluster.prepare();
  const startedAt = performance.now();
  await cluster.launch();
  let tookMs: number | undefined;
  const acknowledged = () => {
    tookMs ??= performance.now() - startedAt;
  };
  for (let sent = 0; tookMs === undefined; sent++) {
    if (performance.now() > startedAt + START_WITHIN_MS) throw new Error(`${cluster.name} does not start`);
    cluster.put(sent % MEMBERS.length, sent, ANSWER_WITHIN_MS).then(acknowledged, () => {});
    await sleep(PUT_EVERY_MS);
  }
  return tookMs;
}

/** Node writes its compile cache at a clean end. Without this, start time and memory would depend on earlier runs. */
export async function fillCompileCache(contender: Contender): Promise<void> {
  await using cluster = contender.create();
  if (!(cluster instanceof RaftLiteCluster)) return;
  await cluster.start();
  cluster.end(0, "SIGTERM");
  await cluster.ended(0);
}
