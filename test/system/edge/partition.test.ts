import { expect } from "vitest";
import { MiniflareEdge } from "../../support/edge/miniflare-edge.ts";
import { call, post } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

test("a new isolate reaches the leader behind a partition, before the request's timeout", async ({
  sandbox,
}) => {
  const edge = await MiniflareEdge.open(sandbox);
  await edge.cluster.leader();
  // A new isolate tries A first.
  await post(`${edge.url}/A/chaos/cut`, {});
  await until("only the others have a leader", async () => {
    await call(`${edge.url}/A/v1/kv/x?timeout=100`);
    const isServed = (await call(`${edge.url}/B/v1/kv/x?timeout=1s`)).status === 404;
    return isServed && JSON.parse((await call(`${edge.url}/A/status`)).text).leader === null;
  });
  await edge.restart();
  expect((await post(`${edge.url}/command?timeout=60s`, { cmd: "SET x=5" })).status).toBe(200);
  await edge.restart();
  expect((await call(`${edge.url}/v1/kv/x?raw&timeout=60s`)).text).toBe("5");
  expect(JSON.parse((await call(`${edge.url}/B/status`)).text).log).toHaveLength(1);
});
