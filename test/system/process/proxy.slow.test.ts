import { randomBytes } from "node:crypto";
import { expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { LimitingProxy } from "../../support/process/limiting-proxy.ts";
import { openLimitingProxy } from "../../support/process/limiting-proxy.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

async function behindProxy(sandbox: Sandbox): Promise<[Cluster, LimitingProxy]> {
  const [A, B, C] = (await sandbox.ports(3)) as [number, number, number];
  const proxy = await openLimitingProxy(sandbox, { A, B, C });
  const words = ["--peers", proxy.peers];
  const cluster = new Cluster(
    Object.entries({ A, B, C }).map(([id, port]) => sandbox.node({ id, port, words })),
  );
  cluster.start();
  await cluster.leader();
  await cluster.converged();
  return [cluster, proxy];
}

async function status(
  sandbox: Sandbox,
  nodes: readonly ProcessNode[],
): Promise<{ code: number | null; text: string }> {
  const run = sandbox.raftLite("status", ["status", ...nodes.map(({ url }) => url)]);
  return { code: (await run.ended()).code, text: run.stdout };
}

test("the largest value passes a proxy that limits bodies to 1 MiB, at every node", async ({ sandbox }) => {
  const [{ nodes }] = await behindProxy(sandbox);
  for (const { id, url } of nodes) {
    const body = randomBytes(1 << 19).toString("hex");
    expect((await call(`${url}/v1/kv/${id}?timeout=30s`, { method: "PUT", body })).text).toBe("true");
    for (const other of nodes)
      expect((await call(`${other.url}/v1/kv/${id}?raw&timeout=30s`)).text === body).toBe(true);
  }
  expect((await status(sandbox, nodes)).code).toBe(0);
});

test("a proxy body limit that blocks replication is reported in the log, /health and status until it is raised", async ({
  sandbox,
}) => {
  const [cluster, proxy] = await behindProxy(sandbox);
  const leader = await cluster.leader();
  proxy.limitBytes = 4000;
  const put = call(`${leader.url}/v1/kv/k?timeout=60s`, {
    method: "PUT",
    body: "x".repeat(100_000),
    timeoutMs: 60_000,
  });
  const cause = "answers with status 413 (a call of 16 kB)";
  await until("the leader names the cause", async () => {
    const health = await call(`${leader.url}/health`);
    return health.status === 503 && health.text.includes(cause);
  });
  expect(await status(sandbox, cluster.nodes)).toEqual({ code: 1, text: expect.stringContaining(cause) });
  proxy.limitBytes = 1 << 20;
  expect((await put).text).toBe("true");
  await until("status succeeds", async () => (await status(sandbox, cluster.nodes)).code === 0);
  expect(leader.lines.filter((line) => line.includes(cause))).toHaveLength(2);
});
