import { networkInterfaces } from "node:os";
import { expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import { expectStatuses } from "../../support/process/lab-script.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** Runs the lab's steps on clusters whose size or flags differ from the original lab's. */

test.concurrent("five nodes form a cluster although each writes --peers in another format, and one lists itself", async ({
  sandbox,
}) => {
  const ids = ["A", "B", "C", "D", "E"];
  const ports = await sandbox.ports(5);
  const dialects: ((others: readonly (readonly [id: string, port: number])[]) => string[])[] = [
    (others) => ["--peers", others.map(([, port]) => `http://127.0.0.1:${port}`).join(",")],
    (others) => ["--peers", others.map(([, port]) => `127.0.0.1:${port}`).join(",")],
    (others) => ["--peers", ...others.map(([, port], at) => `127.0.0.1:${port}${at < 3 ? "," : ""}`)],
    (others) => ["--peers", others.map(([id, port]) => `${id}=127.0.0.1:${port}`).join(",")],
    (others) => [
      // A peer list that all nodes could share: it includes the node itself, and mixes address formats.
      "--peers",
      [...others.map(([id, port]) => `${id}:localhost:${port}`), `E=http://localhost:${ports[4]}`].join(", "),
    ],
  ];
  const cluster = new Cluster(
    ids.map((id, position) => {
      const others = ids.map((other, at) => [other, ports[at]!] as const).filter(([other]) => other !== id);
      return sandbox.node({ id, port: ports[position]!, words: dialects[position]!(others) });
    }),
  );
  cluster.start();
  const first = await cluster.leader();
  const { term, raft } = await first.status();
  expect(raft.clusterSize).toBe(5);
  expect((await first.command("SET x=5")).status).toBe(200);
  await expectStatuses(cluster, first, [[term, "SET x=5"]]);

  // A five-node cluster survives the loss of two nodes, including the leader.
  const gone = cluster.others(first)[0]!;
  await Promise.all([first.stop(), gone.stop()]);
  const second = await cluster.leader();
  const { term: secondTerm } = await second.status();
  expect((await second.command("SET y=10")).status).toBe(200);
  first.start();
  gone.start();
  await expectStatuses(cluster, second, [
    [term, "SET x=5"],
    [secondTerm, "SET y=10"],
  ]);
});

const hasIpv6 = Object.values(networkInterfaces()).some((list) =>
  list?.some(({ address }) => address === "::1"),
);

test.runIf(hasIpv6).concurrent("three nodes on IPv6", async ({ sandbox }) => {
  const ports = await sandbox.ports(3);
  const nodes = ["A", "B", "C"].map((id, at) => {
    const peers = ports.filter((_, other) => other !== at).map((port) => `[::1]:${port}`);
    return sandbox.node({
      id,
      port: ports[at]!,
      host: "[::1]",
      words: ["--host", "::1", "--peers", peers.join(",")],
    });
  });
  const cluster = new Cluster(nodes);
  cluster.start();
  const leader = await cluster.leader();
  await leader.commandWithRetry("SET x=5");
  const { term } = await leader.status();
  await expectStatuses(cluster, leader, [[term, "SET x=5"]]);
  const shown = await call(`${leader.url}/v1/status/leader`);
  expect(shown.text).toBe(`"[::1]:${leader.port}"`);
});

test("with --lab-timing, a cluster elects a leader, replaces it after a crash, and lets it rejoin", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", ["--lab-timing"]);
  cluster.start();
  const first = await cluster.leader();
  await first.commandWithRetry("SET x=5");
  const { term } = await first.status();
  await first.kill();
  const second = await cluster.leader();
  expect(second).not.toBe(first);
  expect((await second.status()).term).toBeGreaterThan(term);
  await second.commandWithRetry("SET y=10");
  first.start();
  expect((await cluster.converged()).log.map(({ cmd }) => cmd)).toEqual(["SET x=5", "SET y=10"]);
});
