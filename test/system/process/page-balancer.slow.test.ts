import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { describe, expect } from "vitest";
import { ClusterPage } from "../../support/process/cluster-page.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";

/** Passes each request to the next of `backends`, which the caller may change. Resolves with its URL. */
async function startBalancer(sandbox: Sandbox, backends: readonly string[]): Promise<string> {
  const [port] = await sandbox.ports(1);
  let turn = 0;
  const server = createServer(async (request, response) => {
    try {
      const options = { method: request.method!, headers: request.headers, body: await buffer(request) };
      const reply = await call(backends[turn++ % backends.length]! + request.url, options);
      response.writeHead(reply.status, reply.headers).end(reply.text);
    } catch {
      response.writeHead(502).end("Bad Gateway");
    }
  });
  sandbox.atEnd(() => server.close().closeAllConnections());
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${port}`;
}

describe.skipIf(CHROMIUM === null)("the page behind a load balancer", () => {
  test("behind a load balancer, the page shows every node, survives a node's loss, and sends the token nowhere else", async ({
    sandbox,
  }) => {
    writeFileSync(join(sandbox.directory, "token"), "sesame");
    writeFileSync(join(sandbox.directory, "secret"), "of-the-nodes");
    const cluster = await sandbox.cluster("ABC", ["--token-file", "token", "--secret-file", "secret"]);
    cluster.start();
    const urls = cluster.nodes.map(({ url }) => url);
    for (const url of urls)
      await until(`${url} is healthy`, async () => (await call(`${url}/health`)).status === 200);
    const backends = urls.slice(0, 1);
    const balancer = await startBalancer(sandbox, backends);
    const seen = await ClusterPage.open(await openBrowser(sandbox), balancer);
    const historyAfterPolls = async () => {
      const count = seen.requests.length + 45;
      await until("the page has polled", () => seen.requests.length > count);
      return await seen.region("What happened").innerText();
    };
    await seen.page.getByLabel("Token").fill("sesame");
    await seen.press("Open");
    await seen.shows("Healthy: can survive the loss of one node");
    backends.push(...urls.slice(1));
    expect(await historyAfterPolls()).not.toContain("stops responding");

    await cluster.node("A").kill();
    await seen.shows("Down", "Node A");
    await seen.leader("A");
    expect(await historyAfterPolls()).not.toMatch(/[BC] (stops responding|responds again)/);
    backends.shift();
    await seen.send("SET colour=green");
    await seen.shows("committed SET colour=green");
    await seen.tab("Keys");
    await seen.shows(/colour.*green/, "Keys and values");
    expect(seen.requests.filter((url) => !url.startsWith(balancer))).toEqual([]);
    expect(seen.errors).toEqual([]);

    // Keys come from the named node, because another one may not have applied the change yet.
    for (const route of ["list", "key"]) {
      const from = (id: string) => call(`${urls[1]}/v1/observe/${route}?key=colour&token=sesame&node=${id}`);
      await until("C has the key", async () => (await from("C")).text.includes("green"));
      expect((await from("A")).status).toBe(502);
    }
  });
});
