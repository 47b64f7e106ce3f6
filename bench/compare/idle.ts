import { setTimeout as sleep } from "node:timers/promises";
import { whole } from "../support/figures.ts";
import { readFlags } from "../support/flags.ts";
import { memoryOf } from "../support/process-usage.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { contendersOf, withClusters } from "../systems/contenders.ts";

const USAGE = `npm run bench -- idle [--minutes 5] [--beside etcd] [--with COMMIT]

Prints the leader's resident memory in a new cluster that gets no requests, once a minute. Linux only.`;

const flags = readFlags(USAGE, { minutes: 5, beside: "etcd", with: "" });

await withClusters(contendersOf(flags, USAGE), async (clusters) => {
  console.log(markdownHead(["Minutes", ...clusters.map(({ name }) => `${name} (MiB)`)]));
  const pids = await Promise.all(clusters.map(async (cluster) => cluster.pid(await cluster.ready())));
  for (let minute = 0; minute <= flags.minutes; minute++) {
    if (minute > 0) await sleep(60_000);
    console.log(markdownRow([String(minute), ...pids.map((pid) => whole(memoryOf(pid).now / 2 ** 20))]));
  }
});
