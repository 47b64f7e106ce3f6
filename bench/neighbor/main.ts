import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/support/until.ts";
import { addressOf } from "../compare/discovery/site.ts";
import { Child } from "../support/child.ts";
import { whole } from "../support/figures.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { memoryOf } from "../support/process-usage.ts";
import { ETCD, OURS } from "../support/results.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { MEMBERS } from "../systems/clusters.ts";
import type { Contender } from "../systems/contenders.ts";
import { contendersOf } from "../systems/contenders.ts";
import type { bystander } from "./bystander-child.ts";
import { TTL_MS } from "./clients.ts";
import type { cpuLimit } from "./cpu-limit-child.ts";
import type { loader } from "./loader-child.ts";

const USAGE = `npm run bench -- neighbor [--loads batches,large-puts] [--keys 600000] [--batch 4000] [--puts 1000] [--bytes 1000000]
                          [--rate 30] [--through all] [--fetch] [--cpu MILLICORES] [--beside etcd] [--with COMMIT] [--client COMMIT]

One program loads data, while another holds ten locks with a TTL of 10 s, and does a small get and a small put every 100 ms.
Exits with code 1 if this checkout loses a lock, or if a run cannot be completed. Linux only.

--loads    batches: --keys small keys in batches of --batch, all at once
           large-puts: --puts values of --bytes each, all at once
           steady: --rate batches of 100 keys a second, for 25 s
--through  leader, follower or all: the addresses that both programs get
--fetch    sends the load with plain fetch instead of Raft Lite's client
--cpu      limits each member's CPU time, as in a container: 100 is a tenth of a core. Requires user namespaces
--client   selects another version of the client than the nodes'`;

const LOADS = ["batches", "large-puts", "steady"];
const ROUTES = ["leader", "follower", "all"];
const WARM_UP_KEYS = 16_000;
const FIGURES = [
  "Load time (s)",
  "Failed load calls",
  "Locks lost",
  "Elections",
  "Slowest get (ms)",
  "Slowest small put (ms)",
  "Leader's peak memory (MiB)",
];

const flags = readFlags(USAGE, {
  loads: "batches,large-puts",
  keys: 600_000,
  batch: 4000,
  puts: 1000,
  bytes: 1_000_000,
  rate: 30,
  through: "all",
  fetch: false as boolean,
  cpu: 0,
  beside: "etcd",
  with: "",
  client: "",
});
const loads = flags.loads.split(",");
if (!loads.every((load) => LOADS.includes(load)))
  refuse(`--loads accepts ${LOADS.join(", ")}, not ${flags.loads}`, USAGE);
if (!ROUTES.includes(flags.through))
  refuse(`--through accepts ${ROUTES.join(", ")}, not ${flags.through}`, USAGE);

/** Shows a member the limit where a container would find it. The limit itself starts only after the warm-up. */
const SHOWING_LIMIT = [
  ...["unshare", "--map-root-user", "--mount", "sh", "-ec"],
  `mount -t tmpfs none /sys/fs/cgroup; echo ${100 * flags.cpu} 100000 > /sys/fs/cgroup/cpu.max; exec "$0" "$@"`,
];

async function measure(contender: Contender, load: string): Promise<string[]> {
  await using cluster = contender.create();
  if (flags.cpu > 0) cluster.hosts = cluster.hosts.map((host) => ({ ...host, wrapper: SHOWING_LIMIT }));
  const leader = await cluster.start();
  const member = flags.through === "leader" ? leader : (leader + 1) % MEMBERS.length;
  const address = addressOf(cluster, flags.through === "all" ? "all" : member, flags.client);
  const term = () => until(`${contender.name} reports its term`, () => cluster.term());
  using small = new Child<typeof bystander>("neighbor/bystander-child.ts");
  using heavy = new Child<typeof loader>("neighbor/loader-child.ts");
  await small.call("start", address);
  const target = { address, usesFetch: flags.fetch };
  // Warm the members up first. Under a limit, compiling their code would take most of the run.
  if (flags.cpu > 0) await heavy.call("batches", target, WARM_UP_KEYS, 100);
  const [leaderPid, termBefore] = [cluster.pid(await cluster.ready()), await term()];
  using limit = new Child<typeof cpuLimit>("neighbor/cpu-limit-child.ts");
  const pids = MEMBERS.map((one) => cluster.pid(one));
  if (flags.cpu > 0) await limit.call("start", pids, flags.cpu);
  const { elapsedMs, calls, failures } = await (load === "batches"
    ? heavy.call("batches", target, flags.keys, flags.batch)
    : load === "steady"
      ? heavy.call("steady", target, flags.rate)
      : heavy.call("largePuts", target, flags.puts, flags.bytes));
  if (failures.length > 0) console.error(`${contender.name}, ${load}: the first failure was ${failures[0]}`);
  // A holder may learn of a loss only after the load has ended.
  await sleep(TTL_MS);
  const { locks, lost, getMs, putMs } = await small.call("stop");
  if (lost > 0 && contender.name === OURS) process.exitCode = 1;
  return [
    (elapsedMs / 1000).toFixed(1),
    `${whole(failures.length)} of ${whole(calls)}`,
    `${lost} of ${locks}`,
    ...[(await term()) - termBefore, getMs, putMs, memoryOf(leaderPid).most / 2 ** 20].map(whole),
  ];
}

const contenders = contendersOf(flags, USAGE).filter(({ name, version }) => name === ETCD || !version);
console.log(markdownHead(["System and load", ...FIGURES]));
for (const load of loads) {
  for (const contender of contenders) {
    const title = `${contender.name}, ${load}`;
    // A load can kill a member, which should not cost the other rows.
    const figures = await measure(contender, load).catch((error) => {
      console.error(`${title}:`, error);
      process.exitCode = 1;
      return FIGURES.map(() => "–");
    });
    console.log(markdownRow([title, ...figures]));
  }
}
