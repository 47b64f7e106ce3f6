import { loadavg } from "node:os";
import { Sandbox } from "../test/support/process/sandbox.ts";
import { PRESENT, unpackRelease } from "../test/system/compat/support/release.ts";
import { readFlags, refuse } from "./flags.ts";
import { besideEtcd } from "./lasting/beside-etcd.ts";
import { openObjects } from "./lasting/edge-harness.ts";
import { openNodes } from "./lasting/node-harness.ts";
import { compacting, join, overwrites, upgrade } from "./lasting/scenarios.ts";
import type { Goal } from "./results.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench -- lasting [--edge] [--only overwrites,compacting,join,upgrade,etcd] [--scale 0.1]
                         [--batch 100] [--rate 1000] [--idle 60]

Whether a cluster lasts: prints each figure beside its goal, and ends with exit code 1 when one is missed. Linux only.
  --edge   Durable Objects under Miniflare in the place of processes, without the comparison with etcd
  --scale  a share of the full sizes; below 0.1 no log gets long enough
  --batch  overwrites in one request
  --rate   puts a second while their latency is measured
  --idle   the seconds for which idle objects are watched after each scenario`;

const SCENARIOS = { overwrites, compacting, join, upgrade };

const flags = readFlags(USAGE, {
  edge: false as boolean,
  only: "",
  scale: 1,
  batch: 100,
  rate: 1000,
  idle: 60,
});
const known = [...Object.keys(SCENARIOS), ...(flags.edge ? [] : ["etcd"])];
const chosen = flags.only === "" ? known : flags.only.split(",");
const unknown = chosen.find((name) => !known.includes(name));
if (unknown !== undefined) refuse(`--only knows ${known.join(", ")}, not ${unknown}`, USAGE);

async function* onFreshCluster(name: keyof typeof SCENARIOS): AsyncGenerator<Goal> {
  await using sandbox = new Sandbox();
  const release = name === "upgrade" ? unpackRelease(sandbox, "first") : PRESENT;
  const harness = await (flags.edge
    ? openObjects(sandbox, release, flags.idle)
    : openNodes(sandbox, release));
  try {
    await harness.cluster.leader();
    yield* SCENARIOS[name](harness, { ...flags, million: Math.ceil(1e6 * flags.scale) });
    yield* harness.limits();
  } catch (error) {
    console.error(harness.lines.slice(-30).join("\n"));
    throw error;
  }
}

function print(scenario: string, { name, measured, wanted, met }: Goal): void {
  const verdict = met ? "met" : "MISSED";
  console.log(markdownRow([scenario, name, measured, wanted, wanted === "" ? "" : verdict]));
  if (!met) process.exitCode = 1;
}

console.log(markdownHead(["scenario", "figure", "measured", "goal", ""]));
for (const name of chosen) {
  try {
    const goals = name === "etcd" ? besideEtcd(flags.scale) : onFreshCluster(name as keyof typeof SCENARIOS);
    for await (const goal of goals) print(name, goal);
  } catch (error) {
    console.error(error);
    print(name, { name: "runs to its end", measured: "no", wanted: "yes", met: false });
  }
}
console.log(`\nNode ${process.version}, load average ${loadavg()[0]!.toFixed(1)}`);
