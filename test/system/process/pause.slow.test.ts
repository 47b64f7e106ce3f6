import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { call, post } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { Writers } from "../../support/process/writers.ts";
import { until } from "../../support/until.ts";
import { OneKeyClients } from "../../verification/histories/one-key-clients.ts";

test.concurrent("a leader that is paused for 5 s serves no stale read, loses no write, and becomes a follower", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const old = await cluster.leader();
  const others = cluster.others(old);
  const { term } = await old.status();
  // Three readers use the leader that will be paused, so their requests queue in its sockets until it resumes.
  const clients = new OneKeyClients("x", [...cluster.nodes, old, old], others);
  await clients.moreWrites(50);
  old.process.signal("SIGSTOP");
  const stoppedAt = performance.now();
  await clients.moreWrites(50);
  await sleep(Math.max(0, 5_000 - (performance.now() - stoppedAt)));
  // These reads arrive just as the node resumes, while it still believes that it is the leader.
  const first = Array.from({ length: 20 }, () => old.command("GET x").catch(() => null));
  const newest = clients.acknowledged;
  old.process.signal("SIGCONT");
  for (const reply of await Promise.all(first)) {
    if (reply?.status === 200) expect(Number(JSON.parse(reply.text).result)).toBeGreaterThanOrEqual(newest);
  }
  const leader = await cluster.leader();
  expect(others).toContain(leader);
  expect((await old.status()).state).toBe("Follower");
  expect((await leader.status()).term).toBeGreaterThan(term);
  await clients.moreWrites(50);
  await clients.moreReads(old, 20);
  await clients.stop();
  expect(clients.refutation()).toBeNull();
  const { log } = await cluster.converged();
  expect(log.length).toBeGreaterThanOrEqual(clients.acknowledged);
});

test.concurrent("pausing and resuming a follower changes neither the leader nor the term", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  const { term } = await leader.status();
  const [follower, other] = cluster.others(leader);
  const writers = new Writers(cluster, 3);
  await writers.more(20);
  follower!.process.signal("SIGSTOP");
  // Keep the follower paused for longer than any election timeout.
  await sleep(4_000);
  follower!.process.signal("SIGCONT");
  await writers.more(50);
  await writers.stop();
  await writers.expectNothingLost();
  for (const node of [leader, follower!, other!]) {
    expect(await node.status("?log=0")).toMatchObject({ term, leader: leader.id });
  }
});

test.concurrent("both followers are paused: nothing is acknowledged meanwhile, and the cluster serves afterwards", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  await leader.commandWithRetry("SET x=1");
  for (const node of cluster.others(leader)) node.process.signal("SIGSTOP");
  const refused = await post(`${leader.url}/command?timeout=1s`, { cmd: "SET x=2" });
  expect(refused.status).toBe(503);
  const { ok, outcome } = JSON.parse(refused.text);
  // The outcome is "unknown", or "none" if the leader had already stepped down when the write arrived.
  expect([ok, outcome]).toEqual([false, expect.stringMatching(/^(unknown|none)$/)]);
  const read = await post(`${leader.url}/command?timeout=1s`, { cmd: "GET x" });
  expect([read.status, JSON.parse(read.text).outcome]).toEqual([503, "none"]);
  await until("the leader to step down", async () => (await leader.status()).state !== "Leader");
  expect((await call(`${leader.url}/health`)).status).toBe(503);
  for (const node of cluster.others(leader)) node.process.signal("SIGCONT");
  await (await cluster.leader()).commandWithRetry("SET y=1");
  const { log } = await cluster.converged();
  const executed = log.filter(({ cmd }) => cmd === "SET x=2").length;
  expect(executed).toBeLessThanOrEqual(outcome === "none" ? 0 : 1);
  expect(await leader.get("x")).toBe(executed === 1 ? "2" : "1");
});

test.concurrent("a watch switches from a paused node to another node long before its wait expires", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  await (await cluster.leader()).commandWithRetry("SET x=old");
  let heldAt = "";
  const fetch = (request: Request) => {
    if (request.url.includes("index=")) heldAt = new URL(request.url).origin;
    return globalThis.fetch(request);
  };
  const client = createClient({ nodes: cluster.nodes.map(({ url }) => url), fetch });
  const states = client.watch("x", { waitMs: 600_000 });
  await states.next();
  const next = states.next();
  await until("the watch waits", async () => heldAt !== "");
  const frozen = cluster.nodes.find(({ url }) => url === heldAt)!;
  frozen.process.signal("SIGSTOP");
  await cluster.others(frozen)[0]!.commandWithRetry("SET x=new");
  expect((await next).value?.entry?.text()).toBe("new");
  await states.return();
  frozen.process.signal("SIGCONT");
});
