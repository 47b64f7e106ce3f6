import { expect } from "vitest";
import type { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { allQuiesced } from "../../support/process/quiescence.ts";
import { test } from "../../support/process/sandbox-test.ts";

/**
 * Tests that idle nodes quiesce if configured to, without losing anything (docs/internals/consensus.md#quiescence).
 */

const QUIET = ["--quiesce-after", "300"];

/** Returns the number of RPCs that each node has received so far. */
async function messages(cluster: Cluster): Promise<number[]> {
  const count = async (node: ProcessNode) => {
    const { text } = await call(`${node.url}/metrics`);
    return Number(/^raft_lite_messages_total (\d+)$/m.exec(text)?.[1]);
  };
  return await Promise.all(cluster.running.map(count));
}

test.concurrent("an idle cluster quiesces, and serves the next client request immediately", async ({
  sandbox,
}) => {
  // Use a long election timeout, because a woken follower waits only half of it for its leader.
  const cluster = await sandbox.cluster("ABC", [...QUIET, "--election-timeout", "4500-5000"]);
  cluster.start();
  const leader = await cluster.leader();
  const { term } = await leader.status();
  await leader.commandWithRetry("SET x=1");
  await allQuiesced(cluster);
  const before = await messages(cluster);
  // Status requests do not wake the cluster, however many there are.
  for (let i = 0; i < 20; i++) await cluster.statuses();
  expect(await messages(cluster)).toEqual(before);
  for (const node of cluster.nodes) {
    await allQuiesced(cluster);
    expect((await node.command("SET x=2")).status).toBe(200);
    expect(await node.get("x")).toBe("2");
  }
  for (const node of cluster.nodes) {
    await allQuiesced(cluster);
    expect(await node.get("x")).toBe("2");
  }
  expect((await leader.status()).term).toBe(term);
  for (const node of cluster.nodes) {
    await node.line(`[Node ${node.id}] Idle: quiescing until the next request (term ${term})`);
    await node.line(`[Node ${node.id}] Active again (term ${term})`);
  }
});

test.concurrent("a quiesced cluster replaces a killed leader, and quiesces again after that node returns", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", QUIET);
  cluster.start();
  const leader = await cluster.leader();
  await leader.commandWithRetry("SET x=1");
  await allQuiesced(cluster);
  await leader.kill();
  const [other] = cluster.others(leader);
  await other!.commandWithRetry("SET x=2");
  const next = await cluster.leader();
  expect(next).not.toBe(leader);
  await leader.start();
  await cluster.leader();
  await allQuiesced(cluster);
  for (const node of cluster.nodes) expect(await node.get("x")).toBe("2");
});

test.concurrent("a quiesced cluster replaces a cleanly stopped leader without any client request", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", QUIET);
  cluster.start();
  const leader = await cluster.leader();
  await leader.commandWithRetry("SET x=1");
  await allQuiesced(cluster);
  await leader.stop();
  const next = await cluster.leader();
  expect(await next.get("x")).toBe("1");
});
