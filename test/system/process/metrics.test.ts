import { Agent } from "node:http";
import { expect } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { connect, watch } from "../../../exports/client.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import { RELEASE } from "../../../shared/release.ts";
import { call } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { put, ScrapedCluster, samplesOf } from "../../support/process/scraped-cluster.ts";
import { till } from "../../support/remote-object.ts";
import { POLLING } from "../../support/until.ts";

test("/metrics reports the package version, sessions, held locks, and rejected requests on both ports", async ({
  sandbox,
}) => {
  const cluster = await ScrapedCluster.start(sandbox, "A", { clientPort: 0 });
  const node = await cluster.leader();
  const session = async (path: string, body = "{}") =>
    (await fetch(`${node.url}/v1/session/${path}`, { method: "PUT", body })).text();
  const [holder, ended] = [JSON.parse(await session("create")).ID, JSON.parse(await session("create")).ID];
  // Create more locks than /metrics counts in one loop turn.
  for (let group = 0; group < 6; group++) {
    const steps = Array.from({ length: 60 }, (_, at) => ({
      KV: { Verb: "lock", Key: `${group}/${at}`, Value: "", Session: holder },
    }));
    await (await fetch(`${node.url}/v1/txn`, { method: "PUT", body: JSON.stringify(steps) })).text();
  }
  await fetch(`${node.url}/v1/kv/0/?recurse`, { method: "DELETE" });
  await put(node, `delayed?acquire=${ended}`);
  await session(`destroy/${ended}`);
  expect(await session("create", "{")).toMatch(/^Request decode failed/);
  for (const port of [node.port, node.clientPort])
    await (await fetch(`http://127.0.0.1:${port}/nothing`)).text();

  expect(samplesOf((await cluster.metricsText(node)).replaceAll("raft_lite_", ""))).toMatchObject({
    [`build_info{node="A",version="${RELEASE}"}`]: 1,
    level: AUTOMATIC_CLUSTER_VERSION,
    sessions: 1,
    locks: 300,
    'refused_requests_total{code="bad-json"}': 1,
    'refused_requests_total{code="unknown-route"}': 2,
    'refused_requests_total{code="timeout"}': 0,
  });
});

test("/metrics times requests on both ports, via the HTTP fast path or node:http, except long polls and probes", async ({
  sandbox,
}) => {
  await using node = await startNode({
    id: "A",
    host: "127.0.0.1",
    port: 0,
    clientPort: 0,
    dataDir: sandbox.folder("A"),
  });
  // Use keep-alive, because only such connections take the HTTP fast path.
  const agent = new Agent({ keepAlive: true });
  sandbox.atEnd(() => agent.destroy());
  const startedAt = performance.now();
  await call(`${node.url}/v1/kv/x`, { method: "PUT", body: "1", agent });
  const { headers } = await call(`http://127.0.0.1:${node.clientPort}/v1/kv/x`);
  expect((await call(`${node.url}/command`, { body: "{" })).status).toBe(400);
  const seconds = (performance.now() - startedAt) / 1000;
  const poll = `?index=${headers["x-consul-index"]}&wait=20ms`;
  for (const path of [`/v1/kv/x${poll}`, `/v1/session/list${poll}`, "/health", "/livez", "/v1/observe"])
    expect((await call(node.url + path, { agent })).status).toBe(200);

  const samples = samplesOf((await call(`${node.url}/metrics`)).text);
  expect(samples.raft_lite_request_duration_seconds_count).toBe(3);
  expect(samples['raft_lite_request_duration_seconds_bucket{le="10"}']).toBe(3);
  expect(samples.raft_lite_request_duration_seconds_sum).toBeGreaterThan(0);
  expect(samples.raft_lite_request_duration_seconds_sum).toBeLessThan(seconds);
  expect(samples.process_resident_memory_bytes! / process.memoryUsage.rss()).toBeCloseTo(1, 0);
  expect(samples.nodejs_heap_size_used_bytes).toBeLessThanOrEqual(samples.nodejs_heap_size_total_bytes!);
});

test("/metrics reports that the event loop was blocked", { tags: "long" }, async ({ sandbox }) => {
  await using node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A") });
  const longDelays = async (): Promise<number> => {
    const samples = samplesOf((await call(`${node.url}/metrics`)).text);
    const name = "raft_lite_event_loop_delay_seconds";
    return samples[`${name}_count`]! - samples[`${name}_bucket{le="0.25"}`]!;
  };
  const before = await longDelays();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
  await expect.poll(longDelays, POLLING).toBeGreaterThan(before);
});

test("/metrics times method calls to a `defineObject` program, but not watches", async ({ sandbox }) => {
  await using node = await startNode({
    id: "A",
    host: "127.0.0.1",
    port: 0,
    dataDir: sandbox.folder("A"),
    stateMachine: till.create(),
  });
  await call(`${node.url}/v1/object/add`, { body: "2" });
  for await (const count of watch(connect<typeof till>({ nodes: [node.url] }), "count"))
    if (count === 2) break;
  expect(samplesOf((await call(`${node.url}/metrics`)).text).raft_lite_request_duration_seconds_count).toBe(
    1,
  );
});
