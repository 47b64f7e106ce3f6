import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { call } from "./support/http.ts";
import type { Lab } from "./support/lab.ts";
import { test } from "./support/lab.ts";
import type { LabNode } from "./support/node.ts";
import type { Running } from "./support/running.ts";
import { LONG_ELECTION_TIMEOUT } from "./support/timings.ts";

/** Members as an operator changes them. test/histories does it under load and faults. */

/** The timeout is given here because some of these nodes start alone and get peers later. */
const LOCAL = ["--host", "127.0.0.1", "--election-timeout", LONG_ELECTION_TIMEOUT];

async function start(lab: Lab, id: string, ...words: string[]): Promise<LabNode> {
  const [port] = await lab.ports(1);
  const node = lab.node({ id, port: port!, words: [...LOCAL, ...words] });
  node.start();
  return node;
}

function joined(node: LabNode, role = "voter"): Promise<true> {
  return node.line(`[Node ${node.id}] Has joined the cluster as a ${role}`);
}

async function succeeds(running: Running): Promise<string> {
  expect((await running.ended()).code).toBe(0);
  return running.stdout;
}

async function fails(running: Running, reason: string): Promise<void> {
  expect((await running.ended()).code).toBe(1);
  expect(running.stderr).toContain(reason);
}

test("three become five, and the leader and a dead node are replaced", async ({ lab }) => {
  const cluster = await lab.cluster("ABC", LOCAL);
  cluster.start();
  const leader = await cluster.leader();
  const [kept, dead] = cluster.others(leader) as [LabNode, LabNode];
  await leader.insist("SET x=1");
  const d = await start(lab, "D", "--join", kept.url);
  const e = await start(lab, "E", "--join", leader.url);
  await Promise.all([joined(d), joined(e)]);
  await cluster.untilVoters([...cluster.nodes, d, e]);

  const f = await start(lab, "F", "--join", d.url, "--replace", leader.id);
  await f.process.line(/Follows/);
  await f.kill();
  f.start();
  expect(await succeeds(leader.process)).toContain("was removed from its cluster");
  await fails(leader.start(), "was removed from its cluster");

  // A machine with a new disk has the address of the old node.
  await dead.kill();
  const g = lab.node({
    id: "G",
    port: dead.port,
    words: [...LOCAL, "--join", kept.url, "--replace", dead.id],
  });
  g.start();
  await cluster.untilVoters([kept, d, e, f, g]);
  await g.kill();
  g.start();
  expect(await g.insist("GET x")).toMatchObject({ result: "1" });
});

test("with a secret and a token: refusals, a learner, removals, and a join after a restore", async ({
  lab,
}) => {
  for (const name of ["secret", "token"]) writeFileSync(join(lab.directory, name), `the-${name}`);
  const guarded = ["--secret-file", "secret", "--token-file", "token"];
  const run = (...words: string[]) => lab.raftLite(words.join(" "), [...words, "--token-file", "token"]);
  const a = await start(lab, "A", ...guarded);
  await a.started();
  const enter = (id: string, ...words: string[]) => start(lab, id, "--join", a.url, ...guarded, ...words);
  await fails((await start(lab, "B", "--join", a.url)).process, "needs the cluster's secret");
  await fails((await enter("B", "--replace", "Q")).process, "there is no voter Q");
  const [b, learner] = await Promise.all([enter("B"), enter("L", "--learner")]);
  await Promise.all([joined(b), joined(learner, "learner")]);
  await fails((await enter("B", "--data-dir", "wiped")).process, "under a new id with --join and --replace");
  expect((await call(`${a.url}/v1/members/B`, { method: "DELETE" })).status).toBe(401);
  expect(await succeeds(run("members", b.url))).toMatch(/^L +learner +Follower +http:/m);

  // The node that is asked is the one that goes.
  const left = await succeeds(run("members", "remove", "A", "--url", a.url, "--json"));
  expect(JSON.parse(left)).toMatchObject([
    { id: "B", role: "voter" },
    { id: "L", role: "learner" },
  ]);
  await succeeds(a.process);
  await fails(run("members", "remove", "B", "--url", b.url), "it is the last voter");

  await succeeds(run("command", "SET x=1", "--url", learner.url));
  await succeeds(run("backup", "file", "--url", learner.url));
  await succeeds(lab.raftLite("restore", ["restore", "file", "--id", "R", "--data-dir", "restored"]));
  const restored = await start(lab, "R", "--data-dir", "restored");
  const second = await start(lab, "S", "--join", restored.url);
  await joined(second);
  expect(await second.insist("GET x")).toMatchObject({ result: "1" });
});
