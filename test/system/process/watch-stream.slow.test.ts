import { connect } from "node:net";
import { expect } from "vitest";
import type { Client } from "../../../ec2-node/client/client.ts";
import { createClient } from "../../../ec2-node/client/client.ts";
import { Reader } from "../../ec2-node/http/watch/support.ts";
import { clientOver, NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { bufferingProxy } from "../../support/process/buffering-proxy.ts";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { BIN, NODE, test } from "../../support/process/sandbox-test.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import { wired } from "../../support/process/wires.ts";
import { until } from "../../support/until.ts";

async function metric({ url }: ProcessNode, name: string): Promise<number> {
  const { text } = await call(`${url}/metrics`);
  return Number(new RegExp(`^\\w*${name}(?:\\{.*\\})? (\\S+)$`, "m").exec(text)?.[1]);
}

const streamAt = ({ url }: ProcessNode, key = "x") =>
  new Reader(connect(Number(new URL(url).port), "127.0.0.1")).get(`${key}?stream&wait=10m`);

/** Collects the numbers that a watch of `x` yields. */
function follow(sandbox: Sandbox, client: Client): number[] {
  const seen: number[] = [];
  const watch = client.watch("x", { waitMs: 600_000 });
  sandbox.atEnd(() => watch.return());
  void (async () => {
    for await (const { entry } of watch) seen.push(Number(entry?.text()));
  })();
  return seen;
}

test("watchers reach the newest state through a kill, a partition, a frozen node and a buffering proxy", async ({
  sandbox,
}) => {
  const { cluster, start, cut, heal } = await wired(sandbox, "ABC", DEFAULT_TIMING);
  await start();
  await (await cluster.leader()).commandWithRetry("SET x=0");
  const nodes = cluster.nodes.map(({ url }) => url);
  const proxies = await Promise.all(nodes.map((url) => bufferingProxy(url, false)));
  for (const { close } of proxies) sandbox.atEnd(close);
  // A client spreads its watches over the nodes.
  const watchers = [nodes, proxies.map(({ url }) => url)].flatMap((urls) => {
    const clients = NODE_TRANSPORTS.map(({ create }) => clientOver(create(), { nodes: urls }));
    return clients.flatMap((client) => urls.map(() => follow(sandbox, client)));
  });
  const command = sandbox.run("watch", NODE, [BIN, "kv", "watch", "x", "--url", nodes.join()]);
  let value = 0;
  const change = async (at: ProcessNode) => {
    for (let count = 0; count < 5; count++) await at.commandWithRetry(`SET x=${++value}`);
    await until(`all watchers have ${value}`, () => watchers.every((seen) => seen.at(-1) === value));
  };
  await until("kv watch prints a change", async () => {
    await change(cluster.nodes[0]!);
    return command.count(/^put/) > 0;
  });

  const faults: ((node: ProcessNode) => Promise<() => unknown>)[] = [
    async (node) => {
      await node.kill();
      return () => start([node]);
    },
    async (node) => {
      const reader = streamAt(node);
      await until("a first line", () => reader.lines.length > 0);
      for (const other of cluster.others(node)) cut(node, other);
      await reader.completes();
      return heal;
    },
    async (node) => {
      node.process.signal("SIGSTOP");
      return () => node.process.signal("SIGCONT");
    },
  ];
  for (const fault of faults) {
    for (const role of ["leader", "follower"] as const) {
      const node = await cluster[role]();
      const recover = await fault(node);
      await change(cluster.others(node)[0]!);
      await command.line(`put\tx\t${value}`);
      await recover();
      await cluster.converged();
    }
  }
  for (const seen of watchers) expect(seen).toEqual([...seen].sort((a, b) => a - b));
});

test("kv watch keeps one stream for all changes", async ({ sandbox }) => {
  const cluster = await sandbox.cluster("A");
  cluster.start();
  const node = await cluster.leader();
  const command = sandbox.run("watch", NODE, [BIN, "kv", "watch", "x", "--url", node.url]);
  await until("a stream", async () => (await metric(node, "waiting_for_change")) === 1);
  const before = await metric(node, "waits_total");
  for (let value = 0; value < 10; value++) {
    await node.commandWithRetry(`SET x=${value}`);
    await command.line(`put\tx\t${value}`);
  }
  expect(await metric(node, "waits_total")).toBe(before);
  command.signal("SIGINT");
  await until("no stream", async () => (await metric(node, "waiting_for_change")) === 0);
});

test("100 readers that stall at different states of a large value cost little memory", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("A");
  cluster.start();
  const node = await cluster.leader();
  const client = createClient({ nodes: [node.url] });
  const put = (value: number) => client.put("x", String(value).padEnd(1_000_000));
  for (let value = 0; value < 30; value++) await put(value);
  const before = await metric(node, "resident_memory_bytes");
  const seen = follow(sandbox, client);
  for (let value = 30; value < 80; value++) {
    for (let count = 0; count < 2; count++) streamAt(node).socket.pause();
    await put(value);
  }
  let newest = 79;
  await until("only the watcher that reads is left", async () => {
    await put(++newest);
    return (await metric(node, "waiting_for_change")) <= 1;
  });
  await until("the newest state", () => seen.at(-1) === newest);
  // Queueing the states that the readers have missed would take gigabytes.
  expect((await metric(node, "resident_memory_bytes")) - before).toBeLessThan(200e6);
  const last = streamAt(node, "absent");
  await until("a first line", () => last.lines.length > 0);
  expect((await node.stop("SIGTERM")).code).toBe(0);
  await last.completes();
});

test("a snapshot ends a follower's stream, as it ends a blocking read, and a watch goes on with its state", async ({
  sandbox,
}) => {
  // The frozen follower must not miss its leader, because that too would end its streams.
  const cluster = await sandbox.cluster("ABC", ["--election-timeout", "120000-130000", "--heartbeat", "100"]);
  cluster.start();
  await cluster.untilVoters(cluster.nodes);
  const follower = await cluster.follower();
  const client = createClient({ nodes: [(await cluster.leader()).url], timeoutMs: 60_000 });
  await client.put("x", "1");
  const reader = streamAt(follower);
  const seen = follow(sandbox, createClient({ nodes: [follower.url] }));
  await until("the first states", () => reader.lines.length > 0 && seen.length > 0);
  follower.process.signal("SIGSTOP");
  // A leader keeps 64 MiB of its log for a follower.
  for (let count = 0; count < 100; count++) await client.put("large", String(count).padEnd(1_000_000));
  await client.put("x", "2");
  follower.process.signal("SIGCONT");
  await follower.process.line(/Installed a snapshot/);
  await reader.completes();
  await until("the snapshot's state", () => seen.at(-1) === 2);
  await client.put("x", "3");
  await until("a later state", () => seen.at(-1) === 3);
  expect([reader.values, seen]).toEqual([["1"], [1, 2, 3]]);
});
