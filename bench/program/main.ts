import { Child } from "../support/child.ts";
import { inTurn, median, whole } from "../support/figures.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { cpuUsOf } from "../support/process-usage.ts";
import { ETCD, ZOOKEEPER } from "../support/results.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import type { BenchCluster } from "../systems/clusters.ts";
import { RaftLiteCluster } from "../systems/clusters.ts";
import { contendersOf, withClusters } from "../systems/contenders.ts";
import { KEY_COUNT } from "../systems/requests.ts";
import type { program, Step } from "./program-child.ts";

const USAGE = `npm run bench -- program [--only puts,gets,lock,watches,fanout] [--rounds 5] [--beside etcd,zookeeper] [--with COMMIT]

Measures one Node program with each system's client library: raft-lite/client/node, etcd3, and the benchmark's own ZooKeeper
client. Takes about four minutes with one --with. Linux only.`;

const flags = readFlags(USAGE, { only: "", rounds: 5, beside: "etcd,zookeeper", with: "" });

const ROUND_MS = 600;
const WATCHES = 5000;
const WATCHERS = 200;
const CHANGES = 10;

type Program = Child<typeof program>;
type Programs = ReadonlyMap<BenchCluster, Program>;

async function startProgram(cluster: BenchCluster): Promise<Program> {
  const urls = cluster.urls("all");
  const child = new Child<typeof program>("program/program-child.ts");
  await child.call(
    "start",
    cluster instanceof RaftLiteCluster
      ? { library: "raft-lite", urls, checkout: cluster.checkout }
      : { library: cluster.name === ETCD ? "etcd3" : "zookeeper", urls, leader: await cluster.ready() },
  );
  return child;
}

/** Measures the clusters in alternating rounds, and prints one row of medians for each title. */
async function printRows(
  programs: Programs,
  able: readonly BenchCluster[],
  rounds: number,
  titles: readonly string[],
  measure: (cluster: BenchCluster) => Promise<readonly number[]>,
): Promise<void> {
  const results = await inTurn(able, rounds, measure);
  for (const [at, title] of titles.entries()) {
    const figures = [...programs.keys()].map((cluster) => results.get(cluster)?.map((round) => round[at]!));
    console.log(markdownRow([title, ...figures.map((own) => (own ? whole(median(own)) : "–"))]));
  }
}

/** ZooKeeper's reads are not linearizable, its locks reuse a session, and its watches fire only once. */
function withoutZooKeeper(programs: Programs): BenchCluster[] {
  return [...programs.keys()].filter(({ name }) => name !== ZOOKEEPER);
}

async function loops(programs: Programs, step: Step, callers: number, warmUpMs: number): Promise<void> {
  const able = step === "put" ? [...programs.keys()] : withoutZooKeeper(programs);
  for (const cluster of able) await programs.get(cluster)!.call("loop", step, callers, warmUpMs);
  const what = { put: "Puts", get: "Linearizable gets", lock: "Uncontended locks" }[step];
  const title = `${what} per second, ${callers === 1 ? "one caller" : `${callers} callers`}`;
  await printRows(
    programs,
    able,
    flags.rounds,
    [title, "… server CPU time (µs each)", "… client CPU time (µs each)"],
    async (cluster) => {
      const child = programs.get(cluster)!;
      const [serversUs, clientUs] = [cluster.cpuUs(), cpuUsOf(child.pid)];
      const { count, elapsedMs } = await child.call("loop", step, callers, ROUND_MS);
      await cluster.idle();
      return [
        (1000 * count) / elapsedMs,
        (cluster.cpuUs() - serversUs) / count,
        (cpuUsOf(child.pid) - clientUs) / count,
      ];
    },
  );
}

function openWatches(programs: Programs): Promise<void> {
  const titles = [`Opening ${whole(WATCHES)} watches (ms)`, "… connections"];
  return printRows(programs, [...programs.keys()], Math.min(flags.rounds, 3), titles, async (cluster) => {
    await cluster.idle();
    using child = await startProgram(cluster);
    const { elapsedMs, connections } = await child.call("openWatches", WATCHES);
    return [elapsedMs, connections];
  });
}

async function fanOut(programs: Programs): Promise<void> {
  const able = withoutZooKeeper(programs);
  for (const cluster of able) {
    await programs.get(cluster)!.call("addWatchers", WATCHERS);
    await programs.get(cluster)!.call("change", 2 * CHANGES, WATCHERS);
  }
  const title = `One change, ${WATCHERS} watching programs: server CPU time (ms)`;
  await printRows(programs, able, flags.rounds, [title], async (cluster) => {
    const beforeUs = cluster.cpuUs();
    await programs.get(cluster)!.call("change", CHANGES, WATCHERS);
    return [(cluster.cpuUs() - beforeUs) / CHANGES / 1000];
  });
}

/** The fan-out comes last, because its watchers stay. */
const PARTS = new Map<string, readonly ((programs: Programs) => Promise<void>)[]>([
  [
    "puts",
    [
      (all) => loops(all, "put", 64, 8000),
      (all) => loops(all, "put", 512, 1000),
      (all) => loops(all, "put", 1, 1000),
    ],
  ],
  ["gets", [(all) => loops(all, "get", 512, 1500)]],
  ["lock", [(all) => loops(all, "lock", 1, 4000)]],
  ["watches", [openWatches]],
  ["fanout", [fanOut]],
]);

const names = flags.only === "" ? [...PARTS.keys()] : flags.only.split(",");
for (const name of names) if (!PARTS.has(name)) refuse(`--only: unknown part "${name}"`, USAGE);
if (flags.beside.includes("consul")) refuse("--beside accepts etcd, zookeeper or none", USAGE);
await withClusters(contendersOf(flags, USAGE), async (clusters) => {
  using owner = new DisposableStack();
  const programs = new Map<BenchCluster, Program>();
  for (const cluster of clusters) {
    await cluster.createKeys(KEY_COUNT);
    programs.set(cluster, owner.use(await startProgram(cluster)));
    await programs.get(cluster)!.call("fill");
  }
  console.log(markdownHead(["", ...clusters.map(({ name }) => name)]));
  for (const [name, measures] of PARTS)
    if (names.includes(name)) for (const measure of measures) await measure(programs);
});
