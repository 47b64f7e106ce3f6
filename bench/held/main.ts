import { setTimeout as sleep } from "node:timers/promises";
import { addressOf } from "../compare/discovery/site.ts";
import { Child } from "../support/child.ts";
import { whole } from "../support/figures.ts";
import { readFlags } from "../support/flags.ts";
import { cpuUsOf, memoryOf } from "../support/process-usage.ts";
import { ETCD } from "../support/results.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { clientOfPackage, RaftLiteCluster } from "../systems/clusters.ts";
import type { Contender } from "../systems/contenders.ts";
import { contendersOf } from "../systems/contenders.ts";
import type { HeldKind, holder } from "./holder-child.ts";

const USAGE = `npm run bench -- held [--count 5000] [--crashes 5] [--slice MS] [--beside etcd] [--with COMMIT] [--client COMMIT]

One program holds --count locks, and then as many registrations, with a TTL of 10 s. Measures the CPU time of holding them, beside
etcd3's leases. Then kills and restarts Raft Lite's leader --crashes times. With --slice, the program blocks its event loop for that
long at a time. --client selects another version of the client than the nodes'. Exits with code 1 if a key is lost. Linux only.`;

const flags = readFlags(USAGE, { count: 5000, crashes: 5, slice: 0, beside: "etcd", with: "", client: "" });

const PREFIX = "held/";
/** Three renewal periods, after which a lock without a confirmed renewal is lost. */
const TTL_MS = 10_000;

/** Returns the keys that did not keep their session. A registration would hide that, because it stores its key again. */
async function crashLeaders(cluster: RaftLiteCluster): Promise<string[]> {
  const client = await clientOfPackage(cluster.checkout, cluster.urls("all"));
  const before = await client.list(PREFIX);
  for (let crashes = 0; crashes < flags.crashes; crashes++) {
    const leader = await cluster.ready();
    cluster.end(leader, "SIGKILL");
    await sleep(TTL_MS);
    await cluster.restart(leader);
  }
  // A session that is no longer renewed ends two TTLs after the last election.
  await sleep(TTL_MS);
  const sessions = new Set((await client.list(PREFIX)).map(({ session }) => session));
  return before.filter(({ session }) => !sessions.has(session)).map(({ key }) => key);
}

async function measure(contender: Contender, kind: HeldKind): Promise<string[]> {
  await using cluster = contender.create();
  await cluster.start();
  using child = new Child<typeof holder>("held/holder-child.ts");
  await child.call("take", addressOf(cluster, "all", flags.client), kind, PREFIX, flags.count);
  if (flags.slice > 0) await child.call("compute", flags.slice);
  await sleep(TTL_MS / 2);
  const cpuUs = (): number[] => [cpuUsOf(child.pid), cluster.cpuUs()];
  const before = cpuUs();
  await sleep(TTL_MS);
  const msPerSecond = cpuUs().map((us, at) => (us - before[at]!) / TTL_MS);
  const mebibytes = memoryOf(child.pid).now / 2 ** 20;
  const ended = cluster instanceof RaftLiteCluster ? await crashLeaders(cluster) : null;
  const { lost, peakConnections } = await child.call("counts");
  const lostCount = new Set([...lost, ...(ended ?? [])]).size;
  if (lostCount > 0) process.exitCode = 1;
  const figures = [...msPerSecond, mebibytes, peakConnections].map(whole);
  return [`${contender.name}, ${kind}`, ...figures, ended === null ? "not run" : whole(lostCount)];
}

const contenders = contendersOf(flags, USAGE).filter(({ name, version }) => name === ETCD || !version);
console.log(
  markdownHead([
    "Held",
    "Client CPU (ms/s)",
    "Server CPU (ms/s)",
    "Client memory (MiB)",
    "Peak connections",
    `Lost in ${flags.crashes} crashes`,
  ]),
);
for (const contender of contenders) {
  const kinds: HeldKind[] = contender.name === ETCD ? ["leases"] : ["locks", "registrations"];
  for (const kind of kinds) console.log(markdownRow(await measure(contender, kind)));
}
