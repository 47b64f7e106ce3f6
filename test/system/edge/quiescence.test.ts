import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { MiniflareEdge } from "../../support/edge/miniflare-edge.ts";
import type { ObjectCounts } from "../../support/edge/object-counts.ts";
import { countsOf, difference, quiescedCounts } from "../../support/edge/object-counts.ts";
import { call, post } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Tests that a cluster of Durable Objects without clients does no work. A wrapper does the counting, not the nodes themselves. */

const entry = "test/worker/support/counting-worker.ts";
/** The default timings of Durable Objects, but with a shorter idle time before the cluster quiesces. */
const CALM = { RAFT_HEARTBEAT: "500", RAFT_ELECTION_TIMEOUT: "2000-4000", RAFT_QUIESCE_AFTER: "2000" };
/** A quiesced cluster must respond within one heartbeat interval plus one election timeout. */
const WITHIN = "timeout=4500";

/** The counters that must show no activity in a quiesced cluster. They include time awake, because Cloudflare bills it. */
const IDLE = ["requests", "calls", "alarmsSet", "alarmsRung", "rowsWritten", "awakeMs", "isAwake"] as const;

const of = (counts: Map<string, ObjectCounts>, name: keyof ObjectCounts) =>
  [...counts.values()].map((count) => count[name]);

test.concurrent("an idle cluster sends no RPC, runs no alarm and stays out of memory for a minute, then still responds in time", {
  timeout: 240_000,
}, async ({ sandbox }) => {
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: CALM });
  const leader = await edge.cluster.leader();
  await leader.commandWithRetry("SET x=1");
  const { term } = await leader.status();
  const before = await quiescedCounts(edge);
  await sleep(60_000);
  const idle = difference(await countsOf(edge), before);
  for (const name of IDLE) {
    expect(of(idle, name), name).toEqual([0, 0, 0]);
  }

  // A health or status request loads the Durable Object into memory, but the cluster stays quiesced.
  for (const { url } of edge.cluster.nodes) {
    const health = await call(`${url}/health`);
    expect([health.status, JSON.parse(health.text)]).toMatchObject([200, { ok: true, quiet: true }]);
    expect(JSON.parse((await call(`${url}/status`)).text)).toMatchObject({
      term,
      log: [{ cmd: "SET x=1" }],
      commitIndex: 0,
      raft: { quiet: true },
    });
  }
  const looked = difference(await countsOf(edge), before);
  expect(of(looked, "constructions"), "evicted and made again").toEqual([1, 1, 1]);
  expect(of(looked, "calls")).toEqual([0, 0, 0]);

  const [, other] = edge.cluster.nodes;
  expect((await post(`${other!.url}/command?${WITHIN}`, { cmd: "SET x=2" })).status).toBe(200);
  for (const node of edge.cluster.nodes) expect(await node.get("x")).toBe("2");
  await edge.cluster.leader();
  expect(await other!.status(), "the leader has resumed its term").toMatchObject({ term, leader: leader.id });
  // The cluster quiesces again. After a runtime restart it is still quiesced, and still knows its leader.
  await quiescedCounts(edge);
  await edge.restart();
  expect(JSON.parse((await call(`${edge.url}/v1/status/leader`)).text)).toBe(
    leader.url.slice("http://".length),
  );
  await edge.cluster.leader();
});

test.concurrent("stopping the leader of a quiesced cluster causes an election without any client request", async ({
  sandbox,
}) => {
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: CALM });
  const leader = await edge.cluster.leader();
  await leader.commandWithRetry("SET x=1");
  await quiescedCounts(edge);
  await leader.kill();
  expect(await edge.cluster.leader()).not.toBe(leader);
  const [other] = edge.cluster.others(leader);
  expect((await post(`${other!.url}/command?${WITHIN}`, { cmd: "SET x=2" })).status).toBe(200);
  expect(await edge.cluster.leader()).not.toBe(leader);
  await leader.start();
  await edge.cluster.leader();
  expect(await leader.get("x")).toBe("2");
  await quiescedCounts(edge);
});

test.concurrent("a quiesced cluster with a live leader serves the first request without an election", async ({
  sandbox,
}) => {
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: CALM });
  const leader = await edge.cluster.leader();
  await leader.commandWithRetry("SET x=1");
  const { term } = await leader.status();
  const [other] = edge.cluster.others(leader);
  for (let round = 0; round < 3; round++) {
    await quiescedCounts(edge);
    expect((await post(`${other!.url}/command?${WITHIN}`, { cmd: `SET x=${round}` })).status).toBe(200);
  }
  expect(await leader.status()).toMatchObject({ term, state: "Leader" });
});

test.concurrent("a Durable Object that crashes in an active cluster restarts without waiting for a client request", async ({
  sandbox,
}) => {
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: CALM });
  const leader = await edge.cluster.leader();
  await leader.commandWithRetry("SET x=1");
  const counts = await countsOf(edge);
  await call(`${leader.url}/chaos/crash`, { method: "POST" });
  await until("it is there again, without a call", async () => {
    const { constructions } = (await countsOf(edge)).get(leader.id)!;
    return constructions > counts.get(leader.id)!.constructions;
  });
  await edge.cluster.leader();
  await quiescedCounts(edge);
});

test.concurrent("`raft-lite chaos` finds the leader of a quiesced cluster", async ({ sandbox }) => {
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: CALM });
  await (await edge.cluster.leader()).commandWithRetry("SET x=1");
  await quiescedCounts(edge);
  await edge.restart();
  const chaos = async (...words: string[]) => {
    const running = sandbox.raftLite("chaos", [
      "chaos",
      ...words,
      "--url",
      new URL(edge.cluster.nodes[0]!.url).origin,
    ]);
    expect(await running.ended()).toMatchObject({ code: 0 });
    return running.stdout;
  };
  const [cut] = await chaos("cut", "leader");
  expect(await chaos("reconnect")).toBe(`${cut} was reconnected\n`);
  await chaos("stop", "A");
  expect(await chaos("start")).toBe("A was started\n");
});
