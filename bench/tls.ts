import { readFileSync } from "node:fs";
import { writeCertificates } from "../cli/certs/certificate-directory.ts";
import { reportOf } from "../cli/support/node-report.ts";
import { trustCa } from "../cli/support/trusted-ca.ts";
import { Sandbox } from "../test/support/process/sandbox.ts";
import { until } from "../test/support/process/until.ts";
import { inTurn, rangeText, spread, sum, whole } from "./figures.ts";
import { readFlags } from "./flags.ts";
import { load } from "./load.ts";
import { cpuUsOf } from "./process-usage.ts";
import { PUT } from "./requests.ts";

/** What TLS costs a put: two clusters of three, loaded in turn at their leaders over kept-open connections. */

const { rounds, seconds } = readFlags("npm run bench -- tls [--rounds 5] [--seconds 2]", {
  rounds: 5,
  seconds: 2,
});

await using sandbox = new Sandbox();
const { certFile, keyFile, caFile } = await writeCertificates(sandbox.folder("certs"), ["127.0.0.1"], 30);
const ca = readFileSync(caFile, "utf8");
trustCa(ca);

async function start(scheme: "http" | "https", ...flags: string[]) {
  const cluster = await sandbox.cluster("ABC", ["--host", "127.0.0.1", ...flags], sandbox.folder(scheme));
  cluster.start();
  return { scheme, nodes: cluster.nodes };
}

async function measure(
  { scheme, nodes }: Awaited<ReturnType<typeof start>>,
  clients: number,
  measureMs: number,
) {
  const leader = await until("a leader that all follow", async () => {
    const reports = await Promise.all(
      nodes.map(({ port }) => reportOf(`${scheme}://127.0.0.1:${port}`, null, 5000)),
    );
    return nodes.find(({ id }) => reports.every(({ status }) => status?.leader === id));
  });
  const cpuUs = () => sum(nodes.map((node) => cpuUsOf(node.process.pid)));
  let cpuBefore = 0;
  const job = {
    dialect: "raft-lite",
    workload: PUT,
    ports: [leader.port],
    clients,
    warmUpMs: 500,
    measureMs,
  } as const;
  const { count, elapsedMs, failure, p50Ms, p99Ms } = await load(
    { ...job, ca: scheme === "https" ? ca : undefined },
    () => {
      cpuBefore = cpuUs();
    },
  );
  if (failure !== null) throw new Error(`a put over ${scheme} failed: ${failure}`);
  return {
    rate: (1000 * count) / elapsedMs,
    p50: 1000 * p50Ms,
    p99: 1000 * p99Ms,
    cpu: (cpuUs() - cpuBefore) / count,
  };
}

const clusters = [
  await start("http"),
  await start("https", "--tls-cert", certFile, "--tls-key", keyFile, "--tls-ca", caFile),
];
// Until their code is compiled.
await inTurn(clusters, 1, (cluster) => measure(cluster, 64, 2000 * seconds));
console.log("| clients | over | puts/s | p50, µs | p99, µs | CPU of all nodes, µs a put |");
console.log("| --- | --- | --- | --- | --- | --- |");
for (const clients of [1, 64]) {
  const results = await inTurn(clusters, rounds, (cluster) => measure(cluster, clients, 1000 * seconds));
  for (const [{ scheme }, own] of results) {
    const cells = (["rate", "p50", "p99", "cpu"] as const).map((name) =>
      rangeText(spread(own.map((one) => one[name])), whole),
    );
    console.log(`| ${[clients, scheme, ...cells].join(" | ")} |`);
  }
}
