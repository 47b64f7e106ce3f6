import { spawnSync } from "node:child_process";
import { unpackCommit } from "../test/system/compat/support/release.ts";
import type { BenchCluster } from "./clusters.ts";
import { EtcdCluster, etcdVersion, RaftLiteCluster } from "./clusters.ts";
import { inTurn, sum, whole } from "./figures.ts";
import { readFlags, refuse } from "./flags.ts";
import { PUT } from "./requests.ts";
import type { Sample } from "./speed.ts";
import { measureOnce } from "./speed.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench -- commits [--with HEAD,HEAD~5] [--clients 64] [--rounds 30] [--seconds 1]

A put to the nodes of this checkout, to those of other commits, and to etcd where it is installed. All take turns in short
rounds, because a machine's speed changes within seconds. The figures are means. Linux only.`;

const flags = readFlags(USAGE, { with: "HEAD", clients: 64, rounds: 30, seconds: 1 });
const commits = flags.with.split(",");
/** V8 compiles the nodes' code meanwhile. */
const WARM_UP_MS = 25_000;

const isCommit = (name: string): boolean =>
  spawnSync("git", ["cat-file", "-e", `${name}^{commit}`], { cwd: import.meta.dirname }).status === 0;
const unknown = commits.find((name) => !isCommit(name));
if (unknown !== undefined) refuse(`--with: the history here has no commit "${unknown}"`, USAGE);

await using all = new AsyncDisposableStack();
const titles = new Map<BenchCluster, string>([[all.use(new RaftLiteCluster()), "this checkout"]]);
for (const commit of commits) {
  const cluster = all.use(new RaftLiteCluster());
  cluster.checkout = cluster.directory;
  unpackCommit(commit, cluster.checkout);
  titles.set(cluster, commit);
}
const etcd = etcdVersion();
if (etcd !== null) titles.set(all.use(new EtcdCluster()), `etcd ${etcd}`);

const scenario = { workload: PUT, clients: flags.clients, at: "leader" } as const;
for (const cluster of titles.keys()) {
  await cluster.start();
  await measureOnce(cluster, scenario, { warmUpMs: 0, roundMs: WARM_UP_MS });
}
const samples = await inTurn([...titles.keys()], flags.rounds, (cluster) =>
  measureOnce(cluster, scenario, { warmUpMs: 200, roundMs: 1000 * flags.seconds }),
);

console.log(markdownHead(["", "µs at all nodes", "µs at the client", "puts a second", "p50 / p99, ms"]));
for (const [cluster, own] of samples) {
  const mean = (figure: keyof Sample): number => sum(own.map((sample) => sample[figure])) / own.length;
  if (mean("failed") > 0) process.exitCode = 1;
  const times = [mean("leaderUs") + mean("followersUs"), mean("clientUs")].map((us) => us.toFixed(1));
  const latency = `${mean("p50Ms").toFixed(1)} / ${mean("p99Ms").toFixed(1)}`;
  console.log(markdownRow([titles.get(cluster)!, ...times, whole(mean("perSecond")), latency]));
}
