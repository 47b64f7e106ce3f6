import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import { Observer } from "../../../../cli/lab/cluster/observer.ts";
import { IDS } from "../../../../cli/lab/harness/harness.ts";
import { partitionedLeader } from "../../../../cli/lab/scenarios/partitions.ts";

/** Runs the scenario until B has replaced A, which is cut off and holds one uncommitted write. */
async function afterElection() {
  const node = (state: string) => ({ state, term: 1, log: ["SET x=5"], commitIndex: 0 });
  const nodes = { A: node("Leader"), B: node("Follower"), C: node("Follower") };
  const server = createServer(async (request, reply) => {
    if (request.method === "GET") return void reply.end(JSON.stringify(nodes[request.url!.charAt(1) as "A"]));
    nodes.A.log.push(((await json(request)) as { cmd: string }).cmd);
    nodes.B.state = "Leader";
    nodes.B.term = nodes.C.term = 2;
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const urlOf = (id: string) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${id}`;
  const done = () => Promise.resolve();
  const observer = new Observer(10_000);
  const cluster = new LabCluster({ urlOf, start: done, crash: done, isolate: done, close: done }, observer);
  onTestFinished(() => {
    for (const id of IDS) observer.forget(id);
    server.close().closeAllConnections();
  });
  await cluster.start(IDS);
  observer.safety.checkCommits();
  const run = partitionedLeader.run(cluster, { isOwn: false, isInMemory: false });
  await run.next();
  await run.next();
  /** Resumes the scenario, but only after the safety checker has found a lost entry. */
  const verdict = async () => {
    await expect(observer.watchFor(10_000)).rejects.toMatchObject({ rule: "leader-is-complete" });
    return run.next().catch((error) => error);
  };
  return { nodes, observer, verdict };
}

test("if an isolated leader commits without a majority, the lab blames that leader, not its successor", {
  tags: "long",
}, async () => {
  const { nodes, verdict } = await afterElection();
  nodes.A.commitIndex = 1;
  expect(await verdict()).toMatchObject({
    rule: "majority-commits",
    message: expect.stringContaining("A was isolated and was the only node with SET lost=1"),
  });
});

test("the new leader is blamed if it lacks an entry that a majority had committed", {
  tags: "long",
}, async () => {
  const { nodes, verdict } = await afterElection();
  nodes.B.log = [];
  nodes.B.commitIndex = -1;
  expect(await verdict()).toMatchObject({ rule: "leader-is-complete", details: { node: "B" } });
});

test("the lab blames a new leader for a missing entry that reached a majority despite the injected partition", {
  tags: "long",
}, async () => {
  const { nodes, observer, verdict } = await afterElection();
  nodes.C.log = nodes.A.log;
  await observer.until(([, , c]) => c?.log?.length === 2);
  nodes.A.commitIndex = 1;
  expect(await verdict()).toMatchObject({ rule: "leader-is-complete", details: { node: "B" } });
});
