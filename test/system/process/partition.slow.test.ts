import { expect } from "vitest";
import { post } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { wired } from "../../support/process/wires.ts";
import { until } from "../../support/until.ts";

const ASKING = ["--verbose"];

/** Waits until the node has asked for votes without success this many more times. */
async function failsToGetVotes(node: ProcessNode, times: number): Promise<void> {
  const asks = () => node.process.count(/Starting a pre-vote/);
  const wanted = asks() + times;
  await until(`${node.id} fails to get votes ${times} times`, () => asks() >= wanted);
}

test.concurrent("a partition between the leader and one follower causes no election, and the follower catches up afterwards", async ({
  sandbox,
}) => {
  const { cluster, start, cut, heal } = await wired(sandbox, "ABC", ASKING);
  await start();
  const leader = await cluster.leader();
  const { term } = await leader.status();
  const [follower, other] = cluster.others(leader) as [ProcessNode, ProcessNode];
  await follower.commandWithRetry("SET x=1");
  cut(leader, follower);
  await failsToGetVotes(follower, 3);
  await other.commandWithRetry("SET x=2");
  expect(await follower.status()).toMatchObject({ term, leader: null, state: "Follower" });
  expect(await leader.status()).toMatchObject({ term, state: "Leader" });
  heal();
  await cluster.converged();
  for (const node of cluster.nodes) expect(await node.status()).toMatchObject({ term, leader: leader.id });
  expect(await follower.get("x")).toBe("2");
});

test.concurrent("a node that is isolated and then reconnected does not raise the term", async ({
  sandbox,
}) => {
  const { cluster, start, cut, heal } = await wired(sandbox, "ABCDE", ASKING);
  await start();
  const leader = await cluster.leader();
  const { term } = await leader.status();
  const away = cluster.others(leader)[0]!;
  for (const node of cluster.others(away)) cut(away, node);
  await failsToGetVotes(away, 3);
  const refused = await post(`${away.url}/command?timeout=300ms`, { cmd: "SET x=never" });
  expect([refused.status, JSON.parse(refused.text).outcome]).toEqual([503, "none"]);
  for (const node of cluster.others(away)) await node.commandWithRetry(`SET ${node.id}=1`);
  heal();
  const { log } = await cluster.converged();
  expect(log.map(({ cmd }) => cmd)).not.toContain("SET x=never");
  for (const node of cluster.nodes) expect(await node.status()).toMatchObject({ term, leader: leader.id });
  expect(cluster.nodes.flatMap(({ lines }) => lines.filter((line) => line.includes("Stepped down")))).toEqual(
    [],
  );
});

test.concurrent("an isolated leader steps down, is replaced in one election, and becomes a follower when the partition heals", async ({
  sandbox,
}) => {
  const { cluster, start, cut, heal } = await wired(sandbox, "ABC", ASKING);
  await start();
  const old = await cluster.leader();
  const { term } = await old.status();
  const others = cluster.others(old);
  await old.commandWithRetry("SET x=1");
  for (const node of others) cut(old, node);
  // The isolated node still acts as leader. A write that it accepts may still commit, so the outcome is not reported as a
  // definite failure.
  const refused = await post(`${old.url}/command?timeout=300ms`, { cmd: "SET x=lost" });
  expect(refused.status).toBe(503);
  await old.process.line(/^\[Node .\] Stepped down: lost contact with the majority/);
  const leader = await until("the majority elects", async () => {
    for (const node of others) if ((await node.status()).state === "Leader") return node;
    return null;
  });
  await leader.commandWithRetry("SET x=2");
  const { term: newTerm } = await leader.status();
  expect(newTerm).toBeGreaterThan(term);
  // A read on the isolated node times out instead of returning the stale value.
  const read = await post(`${old.url}/command?timeout=300ms`, { cmd: "GET x" });
  expect([read.status, JSON.parse(read.text).outcome]).toEqual([503, "none"]);
  await failsToGetVotes(old, 2);
  heal();
  const { log } = await cluster.converged();
  for (const node of cluster.nodes) {
    expect(await node.status()).toMatchObject({ term: newTerm, leader: leader.id });
    expect(await node.get("x")).toBe("2");
  }
  expect(log.filter(({ cmd }) => cmd === "SET x=lost")).toEqual([]);
});
