import { openRegistry } from "../compare/discovery/registry.ts";
import { addressOf } from "../compare/discovery/site.ts";
import { load } from "../compare/speed.ts";
import { inTurn, sum, whole } from "../support/figures.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { memoryOf } from "../support/process-usage.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { MEMBERS, RaftLiteCluster } from "../systems/clusters.ts";
import { contendersOf, withClusters, withSettings } from "../systems/contenders.ts";
import type { Workload } from "../systems/requests.ts";
import { LARGE_PUT, PUT } from "../systems/requests.ts";

const USAGE = `npm run bench -- compaction [--only puts,large,million,quota,large-quota] [--rounds 4] [--with COMMIT]

Checks that compaction keeps up with clients that write as fast as they can. Prints the throughput, the largest database of any member,
and the failed writes. The packages alternate in rounds. Linux only.`;

const flags = readFlags(USAGE, { only: "", rounds: 4, with: "" });

interface Part {
  readonly title: string;
  readonly workload: Workload;
  readonly clients: number;
  /** The rounds must add up to several compactions. */
  readonly seconds: number;
  readonly idleKeys?: number;
  readonly quota?: string;
}

const SMALL = { workload: PUT, clients: 64, seconds: 5 };
const LARGE = { workload: LARGE_PUT, clients: 8, seconds: 2 };
const PARTS = new Map<string, Part>([
  ["puts", { title: "256 B", ...SMALL }],
  ["large", { title: "100 kB", ...LARGE }],
  ["million", { title: "100 kB, beside a million keys", ...LARGE, seconds: 5, idleKeys: 1_000_000 }],
  ["quota", { title: "256 B, quota of 32 MB", ...SMALL, quota: "32MB" }],
  ["large-quota", { title: "100 kB, quota of 64 MB", ...LARGE, quota: "64MB" }],
]);
const KEYS_PER_BATCH = 2000;

async function addIdleKeys(cluster: RaftLiteCluster, keys: number): Promise<void> {
  const writer = await openRegistry(addressOf(cluster, await cluster.ready()));
  for (let next = 0; next < keys;) {
    const batch = Array.from({ length: KEYS_PER_BATCH }, () => `idle/${String(next++).padStart(7, "0")}`);
    await writer.putAll(batch, "value");
  }
  writer.close?.();
}

async function measure(cluster: RaftLiteCluster, { workload, clients, seconds }: Part) {
  const job = { workload, ports: [cluster.port(await cluster.ready())], clients };
  const running = load({ ...job, dialect: "raft-lite", warmUpMs: 0, measureMs: 1000 * seconds });
  let peakBytes = 0;
  const timer = setInterval(async () => {
    for (const member of MEMBERS)
      peakBytes = Math.max(peakBytes, (await cluster.metrics(member)).get("database_size_bytes")!);
  }, 200);
  const result = await running.finally(() => clearInterval(timer));
  await cluster.idle();
  return { ...result, peakBytes };
}

const names = flags.only === "" ? [...PARTS.keys()] : flags.only.split(",");
const parts = names.map((name) => PARTS.get(name) ?? refuse(`--only: unknown part "${name}"`, USAGE));
const contenders = contendersOf({ ...flags, beside: "none" }, USAGE);
console.log(
  markdownHead(["Puts", "System", "Puts per second", "Peak database (MB)", "Failed", "Peak memory (MiB)"]),
);
for (const part of parts) {
  const own = { flags: part.quota === undefined ? {} : { quota: part.quota } };
  await withClusters(withSettings(contenders, own), async (started) => {
    const clusters = started.filter((cluster) => cluster instanceof RaftLiteCluster);
    if (part.idleKeys) await Promise.all(clusters.map((cluster) => addIdleKeys(cluster, part.idleKeys!)));
    for (const [cluster, rounds] of await inTurn(clusters, flags.rounds, (one) => measure(one, part))) {
      const total = (figure: "count" | "elapsedMs" | "failed"): number =>
        sum(rounds.map((one) => one[figure]));
      const peak = Math.max(...rounds.map(({ peakBytes }) => peakBytes)) / 1e6;
      const perSecond = whole((1000 * total("count")) / total("elapsedMs"));
      const memory = Math.max(...MEMBERS.map((member) => memoryOf(cluster.pid(member)).most)) / 2 ** 20;
      const figures = [perSecond, peak.toFixed(1), whole(total("failed")), whole(memory)];
      console.log(markdownRow([part.title, cluster.name, ...figures]));
    }
  });
}
