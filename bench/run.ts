import { writeFileSync } from "node:fs";
import { cpus, loadavg, release, type } from "node:os";
import type { BenchCluster } from "./clusters.ts";
import { contendersOf, HOW_TO_INSTALL, withClusters } from "./contenders.ts";
import { measureDistance } from "./distance.ts";
import { fillCompileCache, measureStarts } from "./first-write.ts";
import { readFlags, refuse } from "./flags.ts";
import { measureGaps } from "./gaps.ts";
import { judge } from "./goals.ts";
import { measureLocks } from "./locks.ts";
import { measureMemory } from "./memory.ts";
import type { Scenario } from "./requests.ts";
import { BATCH, KEY_COUNT, PUT, READ, TRANSACTION, VALUE_BYTES } from "./requests.ts";
import type { MemoryRow, Results, SpeedRow } from "./results.ts";
import { FLOOR } from "./results.ts";
import { fillKeys, measureOnce, measureSpeed } from "./speed.ts";
import { factsOf, printTable, tablesOf } from "./tables.ts";

const PARTS = ["speed", "distance", "gaps", "start", "memory", "locks"];

const USAGE = `npm run bench -- [--quick] [--only ${PARTS.join(",")}] [--beside etcd,consul,floor]
                 [--with COMMIT,FOLDER] [--rounds 4] [--seconds 1] [--runs 5] [--json FILE]

Three nodes with their default settings take turns with etcd over gRPC, with Consul, and with the floor of three bare Node
processes. It takes under seven minutes, and the locks some more. Linux only. A product that is not installed is left out:
${HOW_TO_INSTALL}.
  --quick    less of everything and hardly a warm-up, in about a minute
  --beside   the others to measure, or none
  --with     further contenders: commits, other checkouts or installed packages of Raft Lite
  --rounds   of each load; --seconds is the length of one on loopback
  --runs     of each way to lose the leader
  --json     writes the results, for npm run bench -- report FILE`;

const quick = process.argv.includes("--quick");
const less = { rounds: 1, seconds: 0.5, runs: 1 };
const usual = { rounds: 4, seconds: 1, runs: 5 };
const texts = { only: PARTS.join(","), beside: "etcd,consul,floor", with: "", json: "" };
const flags = readFlags(USAGE, { quick, ...(quick ? less : usual), ...texts });
const parts = flags.only.split(",");
const unknown = parts.find((part) => !PARTS.includes(part));
if (unknown !== undefined) refuse(`--only knows ${PARTS.join(", ")}, not ${unknown}`, USAGE);

const { rounds } = flags;
const roundMs = 1000 * flags.seconds;
/** For the parts whose figures vary little. */
const fewRounds = Math.min(rounds, 3);
const warmUpSeconds = quick ? { puts: 1.5, each: 0.3 } : { puts: 20, each: 4 };
const ways = quick ? (["kill -9"] as const) : (["kill -9", "clean stop"] as const);
const memoryPuts = quick ? 32_000 : 320_000;

const SCENARIOS: readonly Scenario[] = [
  { workload: PUT, clients: 64, at: "leader" },
  { workload: PUT, clients: 1, at: "leader" },
  { workload: READ, clients: 64, at: "leader" },
  { workload: TRANSACTION, clients: 16, at: "leader" },
];
const NOT_IN_QUICK: readonly Scenario[] = [
  { workload: BATCH, clients: 16, at: "leader" },
  { workload: PUT, clients: 64, at: "all" },
];

async function speed(clusters: readonly BenchCluster[]): Promise<SpeedRow[]> {
  for (const cluster of clusters) {
    if (cluster.name !== FLOOR) await fillKeys(cluster, KEY_COUNT);
    if (cluster.warmsUp)
      await measureOnce(cluster, SCENARIOS[0]!, { warmUpMs: 0, roundMs: 1000 * warmUpSeconds.puts });
  }
  const settings = { rounds, roundMs, warmUpMs: quick ? 100 : 200, firstWarmUpMs: 1000 * warmUpSeconds.each };
  const rows: SpeedRow[] = [];
  for (const scenario of quick ? SCENARIOS : [...SCENARIOS, ...NOT_IN_QUICK])
    rows.push(await measureSpeed(clusters, scenario, settings, progress));
  return rows;
}

async function memory(clusters: readonly BenchCluster[]): Promise<MemoryRow[]> {
  const rows: MemoryRow[] = [];
  for (const cluster of clusters) {
    const row = await measureMemory(cluster, memoryPuts);
    rows.push(row);
    progress(`memory of ${cluster.name}: ${row.afterMiB.map((mib) => mib.toFixed(0)).join(", ")} MiB`);
  }
  return rows;
}

function progress(line: string): void {
  process.stderr.write(`${process.uptime().toFixed(0).padStart(4)} s  ${line}\n`);
}

const contenders = contendersOf(flags, USAGE);
const products = contenders.filter(({ name }) => name !== FLOOR);
const has = (part: string) => parts.includes(part);
const loadBefore = loadavg()[0]!;
if (has("start") || has("memory")) for (const contender of contenders) await fillCompileCache(contender);
const measured = {
  speed: has("speed") ? await withClusters(contenders, speed) : [],
  distance: has("distance") ? await measureDistance(products, fewRounds, progress) : null,
  gaps: has("gaps")
    ? await withClusters(products, (all) => measureGaps(all, ways, flags.runs, progress))
    : [],
  starts: has("start") ? await measureStarts(products, fewRounds, progress) : [],
  memory: has("memory") ? await withClusters(products, memory) : [],
};
const lockSettings = {
  rounds,
  roundMs: 3 * roundMs,
  warmUpMs: 1000 * warmUpSeconds.puts,
  sizes: quick ? [16] : [16, 160],
};
const lockTable =
  has("locks") && (await withClusters(products, (all) => measureLocks(all, lockSettings, progress)));
const results: Results = {
  date: new Date().toISOString(),
  machine: {
    node: process.version,
    system: `${type()} ${release()}`,
    processors: `${cpus().length} × ${cpus()[0]?.model.trim()}`,
    loadBefore,
    loadAfter: loadavg()[0]!,
  },
  systems: contenders.map(({ name, version }) => ({ name, version: version ?? null })),
  settings: { quick, rounds, roundMs, warmUpSeconds, valueBytes: VALUE_BYTES, keys: KEY_COUNT },
  ...measured,
  goals: judge(measured),
};
if (flags.json) writeFileSync(flags.json, `${JSON.stringify(results, null, 2)}\n`);
for (const table of tablesOf(results)) printTable(table);
if (lockTable) printTable(lockTable);
console.log(factsOf(results));
