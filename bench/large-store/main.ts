import { randomInt } from "node:crypto";
import { addressOf } from "../compare/discovery/site.ts";
import { list } from "../compare/large-loads.ts";
import { measureCounted } from "../compare/speed.ts";
import { Child } from "../support/child.ts";
import { inTurn, median, whole } from "../support/figures.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { memoryOf } from "../support/process-usage.ts";
import { ETCD } from "../support/results.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import type { BenchCluster } from "../systems/clusters.ts";
import { contendersOf, withClusters } from "../systems/contenders.ts";
import type { Workload } from "../systems/requests.ts";
import { KEY_COUNT, PUT, READ } from "../systems/requests.ts";
import type { Fill } from "./fill.ts";
import { byBatches, byImport, bySinglePuts, VALUE_BYTES } from "./fill.ts";
import type { watcher } from "./watches-child.ts";

const USAGE = `npm run bench -- large-store [--keys 100000] [--only batches,updates,import,puts,list,watches] [--rounds 5]
                             [--warm-up 2] [--beside etcd] [--with COMMIT]

Measures the servers' CPU time for gets, updates and lists of 1 kB values, in stores that batches, an import or single puts wrote.
Also measures how long one program takes to open 5,000 watches. Each part has new clusters. Linux only.`;

const flags = readFlags(USAGE, {
  keys: 100_000,
  only: "",
  rounds: 5,
  "warm-up": 2,
  beside: "etcd",
  with: "",
});

const CLIENTS = 64;
const REQUESTS = 8000;
const HOT_KEYS = 1000;
const WATCHES = 5000;
const LARGE_COMPACTION_MS = 600_000;

type Row = readonly [title: string, unit: string, measure: (cluster: BenchCluster) => Promise<number>];

function draw(length: number, keys: number): number[] {
  return Array.from({ length }, () => randomInt(keys));
}

function requests(title: string, workload: () => Workload): Row {
  return [
    title,
    "µs",
    async (cluster) => (await measureCounted(cluster, workload(), CLIENTS, REQUESTS)).serversUs,
  ];
}

const hot = draw(HOT_KEYS, flags.keys);
const half = Math.ceil(flags.keys / 2);
const GETS = [
  requests("random get", () => ({ ...READ, sample: draw(REQUESTS, flags.keys) })),
  requests(`get of ${whole(HOT_KEYS)} hot keys`, () => ({ ...READ, sample: hot })),
];
const MIXED = requests("half gets, half updates", () => ({
  ...PUT,
  isMixed: true,
  valueBytes: VALUE_BYTES,
  sample: draw(REQUESTS, half),
}));
const LIST: Row = ["list", "ms", async (cluster) => (await list(cluster, 700, 1)).serversUs! / 1000];
const MEMORY: Row = [
  "leader memory",
  "MiB",
  async (cluster) => memoryOf(cluster.pid(await cluster.ready())).now / 2 ** 20,
];

async function openWatches(cluster: BenchCluster): Promise<number> {
  await cluster.idle();
  using child = new Child<typeof watcher>("large-store/watches-child.ts");
  return await child.call("open", addressOf(cluster, "all"), WATCHES);
}

const PARTS = new Map<string, readonly [keys: number, written: string, fill: Fill, rows: readonly Row[]]>([
  ["batches", [flags.keys, "batches of 100", byBatches, [...GETS, LIST, MEMORY]]],
  ["updates", [half, "batches of 100", byBatches, [MIXED]]],
  ["import", [flags.keys, "`kv import`", byImport, GETS]],
  ["puts", [flags.keys, "single puts", bySinglePuts, GETS]],
  ["list", [KEY_COUNT, "single puts", bySinglePuts, [LIST]]],
  [
    "watches",
    [100, "batches of 100", byBatches, [[`opening ${whole(WATCHES)} watches, wall time`, "ms", openWatches]]],
  ],
]);

const names = flags.only === "" ? [...PARTS.keys()] : flags.only.split(",");
const parts = names.map((name) => PARTS.get(name) ?? refuse(`--only: unknown part "${name}"`, USAGE));
const contenders = contendersOf(flags, USAGE).filter(({ name, version }) => name === ETCD || !version);
console.log(markdownHead(["Keys", "Written by", "Workload", ...contenders.map(({ name }) => name)]));
for (const [keys, written, fill, rows] of parts) {
  await withClusters(contenders, async (clusters) => {
    for (const cluster of clusters) await fill(cluster, keys);
    for (const cluster of clusters) await cluster.settle(LARGE_COMPACTION_MS);
    for (const [title, unit, measure] of rows) {
      const rounds = await inTurn(clusters, flags["warm-up"] + flags.rounds, measure);
      const figures = [...rounds.values()].map(
        (own) => `${whole(median(own.slice(flags["warm-up"])))} ${unit}`,
      );
      console.log(markdownRow([whole(keys), written, title, ...figures]));
    }
  });
}
