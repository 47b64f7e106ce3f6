import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** Tests that a problem with one peer does not affect the other peers. */

/** A fake system DNS resolver. It runs at most two lookups at a time, and a lookup of a missing machine hangs forever. */
const RESOLVER = `
const dns = require("node:dns");
const { lookup } = dns;
const waiting = [];
let busy = 0;
function next() {
  while (busy < 2 && waiting.length > 0) {
    busy++;
    const [name, options, done] = waiting.shift();
    if (name.endsWith(".gone")) continue;
    lookup(name, options, (...answer) => {
      busy--;
      done(...answer);
      next();
    });
  }
}
dns.lookup = (name, options, done) => {
  waiting.push([name, options, done]);
  next();
};`;

test.concurrent("a name that cannot be resolved does not keep the other members from reaching each other", async ({
  sandbox,
}) => {
  const resolver = join(sandbox.directory, "resolver.cjs");
  writeFileSync(resolver, RESOLVER);
  const [a, b, c] = (await sandbox.ports(3)) as [number, number, number];
  const node = (id: string, port: number, other: number) =>
    sandbox.node({
      ...{ id, port, env: { NODE_OPTIONS: `--require ${resolver}` } },
      words: ["--peers", `third.gone:${c},localhost:${other}`],
    });
  const cluster = new Cluster([node("A", a, b), node("B", b, a)]);
  cluster.start();
  await (await cluster.leader()).commandWithRetry("SET x=1");

  const restarted = await cluster.leader();
  await restarted.kill();
  restarted.start();
  for (const one of cluster.nodes) await one.commandWithRetry(`SET ${one.id}=1`);
  const leader = await cluster.leader();
  await leader.process.line(
    `[Node ${leader.id}] Cannot reach a peer: http://third.gone:${c} has a name that cannot be resolved`,
  );
});

test.concurrent("a member that restarts on another port is accepted, although its peers list the old port", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  const [moved, other] = cluster.others(leader);
  await leader.commandWithRetry("SET x=1");
  await moved!.stop();
  const [port] = (await sandbox.ports(1)) as [number];
  const back = sandbox.node({
    ...{ id: moved!.id, port },
    words: ["--peers", `127.0.0.1:${leader.port},127.0.0.1:${other!.port}`],
  });
  back.start();
  const now = new Cluster([leader, other!, back]);
  await now.converged();
  // Kill the other follower, to show that the moved member counts towards the majority.
  await other!.kill();
  await leader.commandWithRetry("SET x=2");
  expect(await back.get("x")).toBe("2");
});
