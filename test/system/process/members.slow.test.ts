import { renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { LONG_ELECTION_TIMEOUT } from "../../support/process/timings.ts";
import { until } from "../../support/until.ts";

/** Tests membership changes as an operator makes them. test/verification/histories tests them under load and injected faults. */

/** The timeout is given here because some of these nodes start alone and get peers later. */
const LOCAL = ["--host", "127.0.0.1", "--election-timeout", LONG_ELECTION_TIMEOUT];

async function start(sandbox: Sandbox, id: string, ...words: string[]): Promise<ProcessNode> {
  const [port] = await sandbox.ports(1);
  const node = sandbox.node({ id, port: port!, words: [...LOCAL, ...words] });
  node.start();
  return node;
}

function joined(node: ProcessNode, role = "voter"): Promise<true> {
  return node.line(`[Node ${node.id}] Joined the cluster as a ${role}`);
}

async function succeeds(running: Running): Promise<string> {
  expect((await running.ended()).code).toBe(0);
  return running.stdout;
}

async function fails(running: Running, reason: string): Promise<void> {
  expect((await running.ended()).code).toBe(1);
  expect(running.stderr).toContain(reason);
}

test("a cluster grows from three to five nodes, and its leader and a dead node are replaced", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", LOCAL);
  cluster.start();
  const leader = await cluster.leader();
  const [kept, dead] = cluster.others(leader) as [ProcessNode, ProcessNode];
  await leader.commandWithRetry("SET x=1");
  const d = await start(sandbox, "D", "--join", kept.url);
  const e = await start(sandbox, "E", "--join", leader.url);
  await Promise.all([joined(d), joined(e)]);
  await cluster.untilVoters([...cluster.nodes, d, e]);

  const f = await start(sandbox, "F", "--join", d.url, "--replace", leader.id);
  await f.process.line(/Follows/);
  await f.kill();
  f.start();
  expect(await succeeds(leader.process)).toContain("was removed from its cluster");
  await fails(leader.start(), "was removed from its cluster");

  // A machine with a new disk has the address of the old node.
  await dead.kill();
  const g = sandbox.node({
    id: "G",
    port: dead.port,
    words: [...LOCAL, "--join", kept.url, "--replace", dead.id],
  });
  g.start();
  await cluster.untilVoters([kept, d, e, f, g]);
  await g.kill();
  g.start();
  expect(await g.commandWithRetry("GET x")).toMatchObject({ result: "1" });
});

test("joining, adding a learner, removing members and restoring behave correctly with a secret and a token set", async ({
  sandbox,
}) => {
  for (const name of ["secret", "token"]) writeFileSync(join(sandbox.directory, name), `the-${name}`);
  const guarded = ["--secret-file", "secret", "--token-file", "token"];
  const run = (...words: string[]) => sandbox.raftLite(words.join(" "), [...words, "--token-file", "token"]);
  const a = await start(sandbox, "A", ...guarded);
  await a.started();
  const enter = (id: string, ...words: string[]) => start(sandbox, id, "--join", a.url, ...guarded, ...words);
  await fails((await start(sandbox, "B", "--join", a.url)).process, "requires the cluster's secret");
  await fails((await enter("B", "--replace", "Q")).process, "there is no voter Q");
  const [b, learner] = await Promise.all([enter("B"), enter("L", "--learner")]);
  await Promise.all([joined(b), joined(learner, "learner")]);
  await fails((await enter("B", "--data-dir", "wiped")).process, "under a new id with --join and --replace");
  expect((await call(`${a.url}/v1/members/B`, { method: "DELETE" })).status).toBe(401);
  expect(await succeeds(run("members", b.url))).toMatch(/^L +learner +Follower +http:/m);

  // Send the removal request to the node that is being removed.
  const left = await succeeds(run("members", "remove", "A", "--url", a.url, "--json"));
  expect(JSON.parse(left)).toMatchObject([
    { id: "B", role: "voter" },
    { id: "L", role: "learner" },
  ]);
  await succeeds(a.process);
  await fails(run("members", "remove", "B", "--url", b.url), "it is the last voter");

  await succeeds(run("command", "SET x=1", "--url", learner.url));
  await succeeds(run("backup", "file", "--url", learner.url));
  await succeeds(sandbox.raftLite("restore", ["restore", "file", "--id", "R", "--data-dir", "restored"]));
  const restored = await start(sandbox, "R", "--data-dir", "restored");
  const second = await start(sandbox, "S", "--join", restored.url);
  await joined(second);
  expect(await second.commandWithRetry("GET x")).toMatchObject({ result: "1" });
});

/** Returns the arguments after `node` in the rejoin command that a wiped node prints. */
async function advisedWords(running: Running): Promise<string[]> {
  await running.line(/bring it back with: /);
  return running.lines
    .findLast((line) => line.includes("bring it back with: "))!
    .split(/ node (?=--id)/)[1]!
    .split(" ");
}

test("a wiped member prints the command that lets it rejoin under its id", async ({ sandbox }) => {
  const cluster = await sandbox.cluster("ABC", LOCAL);
  cluster.start();
  const leader = await cluster.leader();
  const [node, other] = cluster.others(leader) as [ProcessNode, ProcessNode];
  await node.commandWithRetry("SET x=1");
  await cluster.untilVoters(cluster.nodes);
  await node.kill();
  renameSync(node.dataDirectory, join(sandbox.directory, "old"));
  const words = await advisedWords(node.start());
  await node.kill();

  const back = sandbox.raftLite("the advised line", ["node", ...words]);
  await back.line(`[Node ${node.id}] Joined the cluster as a voter`);
  expect(back.stdout).not.toContain("wiped");
  await other.kill();
  expect(await node.commandWithRetry("GET x")).toMatchObject({ result: "1" });
  await node.commandWithRetry("SET x=2");
  const old = await start(sandbox, node.id, "--data-dir", "old", "--join", leader.url);
  expect(await succeeds(old.process)).toContain("was removed from its cluster");
});

test("under `raft-lite start`, a node whose data was wiped prints a rejoin command and frees its port for that command", async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(3);
  const words = ["start", "--port", String(port)];
  const first = sandbox.raftLite("start", words);
  await until("three voters at one level", async () => {
    const { raft } = JSON.parse((await call(`http://127.0.0.1:${port! + 1}/status`)).text);
    return raft.level === AUTOMATIC_CLUSTER_VERSION && raft.appliedIndex === raft.lastIndex;
  });
  first.signal("SIGINT");
  await first.ended();
  rmSync(join(sandbox.directory, ".raft-lite", "B"), { recursive: true });
  const second = sandbox.raftLite("start again", words);
  const advised = await advisedWords(second);
  await second.line(/Ended: it has lost its data/);
  await sandbox
    .raftLite("the advised line", ["node", ...advised])
    .line("[Node B] Joined the cluster as a voter");
});

test("the member list stores a node's peer port, even if the node has a separate client port and host", async ({
  sandbox,
}) => {
  const ports = await sandbox.ports(6);
  const nodes: ProcessNode[] = [];
  for (const [at, id] of ["A", "B", "C"].entries()) {
    const [port, clientPort] = ports.slice(2 * at) as [number, number];
    // Only Linux has further loopback addresses by default.
    const host = process.platform === "linux" ? `127.0.0.${2 + at}` : "127.0.0.1";
    const words = [
      "--host",
      host,
      "--client-port",
      String(clientPort),
      "--advertise",
      `http://${host}:${clientPort}`,
    ];
    const via = at === 0 ? [] : ["--join", nodes[at - 1]!.url];
    const node = sandbox.node({
      id,
      port,
      host,
      words: [...words, ...via, "--election-timeout", LONG_ELECTION_TIMEOUT],
    });
    nodes.push(node);
    node.start();
    await (at === 0 ? node.process.line(/Started on port/) : joined(node));
  }
  const [a, b, c] = nodes as [ProcessNode, ProcessNode, ProcessNode];
  await c.kill();
  c.start();
  await c.commandWithRetry("SET x=1");
  const { raft } = JSON.parse((await call(`${c.url}/status`)).text);
  expect(raft.peers).toMatchObject([{ address: a.url }, { address: b.url }]);
});

test("--join with another cluster's data directory exits with the reason", async ({ sandbox }) => {
  const [a, d] = await Promise.all([start(sandbox, "A"), start(sandbox, "D")]);
  await Promise.all([a.commandWithRetry("SET x=a"), d.commandWithRetry("SET x=d")]);
  await d.stop();
  await fails(
    (await start(sandbox, "D", "--join", a.url)).process,
    `the node at ${a.url} is in a different cluster`,
  );
});
