import { execFile } from "node:child_process";
import { once } from "node:events";
import type { Server } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { channelTransport } from "../../../ec2-node/client/channel-transport.ts";
import { createClient } from "../../../ec2-node/client/client.ts";
import { connectionPool } from "../../../ec2-node/client/http-transport.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { ListenOptions } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Deadline } from "../../../shared/client/deadline.ts";
import type { ClientRequest } from "../../../shared/client/transport/exchange.ts";
import { clientOver } from "../../support/node-transports.ts";
import { TcpProxy } from "../../support/process/proxy.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { tcpBalancer } from "../../support/process/tcp-balancer.ts";
import { Throttle } from "../../support/process/throttle.ts";
import { POLLING } from "../../support/until.ts";
import { askForChannel } from "../http/raw-channel.ts";
import { serve } from "../http/watch/support.ts";
import { writeSet } from "../tls/support.ts";

const isHealthy = () => true;
const newTransport = () => channelTransport(connectionPool(undefined));
const newClient = (...nodes: string[]) => clientOver(newTransport(), { nodes });

/** Returns a function that sends one request, over the connections of one program. */
function sender(url: string) {
  const transport = newTransport();
  return (request: Partial<ClientRequest> = {}, deadline = new Deadline(20_000)) =>
    transport(url, { method: "PUT", target: "/v1/kv/x", ...request }, deadline, () => undefined).finally(() =>
      deadline.dispose(),
    );
}

async function nodeWith(handler: ListenOptions["handler"]) {
  const server = await listen({ host: "127.0.0.1", port: 0, isHealthy, handler });
  onTestFinished(() => server.close(0));
  return server;
}

const answering = (status: number) => async () => nodeHttpHost.respond("", { status, headers: {} });

async function urlOf(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("calls, long values, lists and watches share one connection", { tags: "long" }, async () => {
  const { server, waiting } = await serve({ isHealthy, maxWaits: 1_000 });
  const { url, pairs } = await tcpBalancer([server.port]);
  const client = newClient(url);
  const keys = ["...", "a/../b", "%41?#\\", "ä\n€", ...Array.from({ length: 300 }, (_, at) => `k${at}`)];
  const textFor = (key: string) => key.repeat(key === "..." ? 200_000 : 100);
  const firstChanges = keys.map(async (key) => {
    for await (const { entry } of client.watch(key)) if (entry !== null) return entry.text();
    return null;
  });
  await waiting(keys.length);
  await Promise.all(keys.map((key) => client.put(key, textFor(key))));
  const values = await Promise.all(keys.map(async (key) => (await client.get(key))?.text()));
  expect([values, await Promise.all(firstChanges)]).toEqual([keys.map(textFor), keys.map(textFor)]);
  expect(await client.list("")).toHaveLength(keys.length + 1);
  expect(pairs).toHaveLength(1);
});

test("a program exits by itself after its last call, and not during a watch", { tags: "long" }, async () => {
  const { server, set, waiting } = await serve({ isHealthy });
  const program = `import { createClient } from "${new URL("../../../exports/client-node.ts", import.meta.url)}";
    const client = createClient({ nodes: ["${server.url}"] });
    for await (const { entry } of client.watch("x")) if (entry.text() === "2") break;
    await client.put("y", "v".repeat(100_000));
    const doneAt = performance.now();
    process.on("exit", () => console.log(performance.now() - doneAt < 2_000));`;
  const ended = promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
  await waiting(1);
  set("x", "2");
  expect((await ended).stdout).toBe("true\n");
});

describe("a URL gets plain HTTP", () => {
  test("after it has declined once, over the same connection", async () => {
    const seen: unknown[] = [];
    const server = createServer(({ url, socket }, res) =>
      res.writeHead(404).end(String(seen.push([url, socket.remotePort]))),
    );
    const send = sender(await urlOf(server));
    for (let call = 0; call < 2; call++) await send();
    const port = (seen[0] as unknown[])[1];
    expect(seen).toEqual(["/v1/channel", "/v1/kv/x", "/v1/kv/x"].map((target) => [target, port]));
  });

  test("without being asked, if it has a path", async () => {
    const seen: unknown[] = [];
    await sender(`${await urlOf(createServer(({ url }, res) => res.end(String(seen.push(url)))))}/A`)();
    expect(seen).toEqual(["/A/v1/kv/x"]);
  });

  test.each(["breaks", "ignores"])("if a proxy %s the upgrade", { tags: "long" }, async (how) => {
    const server = createServer((_req, res) => res.end());
    server.on("upgrade", (_req, socket) =>
      how === "breaks" ? socket.destroy() : onTestEnd.push(() => socket.destroy()),
    );
    const onTestEnd: (() => void)[] = [];
    const send = sender(await urlOf(server));
    expect(await send({}, new Deadline(2_400))).toMatchObject({ type: "reply" });
    for (const end of onTestEnd) end();
  });

  test("for a request whose head is too long for a channel", async () => {
    const send = sender((await nodeWith(answering(200))).url);
    expect(await send({ target: `/v1/kv/${"k".repeat(70_000)}` })).not.toMatchObject({
      reply: { status: 200 },
    });
    expect(await send()).toMatchObject({ reply: { status: 200 } });
  });
});

describe("a request is unsent", () => {
  test("if the connection is refused", async () => {
    const server = await nodeWith(answering(200));
    await server.close(0);
    expect(await sender(server.url)()).toMatchObject({ type: "unsent", cause: { code: "ECONNREFUSED" } });
  });

  test("if it times out before the channel is open, and is not sent afterwards", async () => {
    const handler = vi.fn<ListenOptions["handler"]>(answering(200));
    const send = sender((await nodeWith(handler)).url);
    const deadline = new Deadline(20_000);
    const first = send({ target: "/v1/first" }, deadline);
    deadline.expire();
    expect(await first).toMatchObject({ type: "unsent" });
    await send({ target: "/v1/second" });
    expect(handler.mock.calls.map(([{ url }]) => new URL(url).pathname)).toEqual(["/v1/second"]);
  });

  test("never once it was written: it is lost with its connection, and not sent again", async () => {
    const handler = vi.fn(() => {
      pairs[0]!.near.resetAndDestroy();
      return answering(200)();
    });
    const { url, pairs } = await tcpBalancer([(await nodeWith(handler)).port]);
    expect(await sender(url)()).toMatchObject({ type: "lost" });
    expect(handler).toHaveBeenCalledOnce();
  });
});

describe("behind a TCP balancer", () => {
  test("a 503 moves later calls to a new connection", async () => {
    const nodes = [await nodeWith(answering(503)), await nodeWith(answering(200))];
    const send = sender((await tcpBalancer(nodes.map(({ port }) => port))).url);
    expect([await send(), await send()]).toMatchObject([
      { reply: { status: 503 } },
      { reply: { status: 200 } },
    ]);
  });

  test("a node that is shutting down gets no more calls", async () => {
    const nodes = [await nodeWith(answering(200)), await nodeWith(answering(201))];
    const { url, pairs } = await tcpBalancer(nodes.map(({ port }) => port));
    const send = sender(url);
    await send();
    void nodes[0]!.close();
    await once(pairs[0]!.near, "close");
    expect(await send()).toMatchObject({ reply: { status: 201 } });
  });

  // slow-link.test.ts checks how long this takes.
  test.each(["both", "requests", "responses"] as const)(
    "a write and a watch leave a hung connection that loses %s",
    { tags: "long" },
    async (lost) => {
      const { server, waiting } = await serve({ isHealthy });
      const { url, hang, pairs } = await tcpBalancer([server.port]);
      const client = newClient(url);
      const watched = (async () => {
        for await (const { entry } of client.watch("x")) if (entry?.text() === "2") break;
      })();
      await waiting(1);
      hang(lost);
      await client.put("x", "2");
      await watched;
      expect(pairs).toHaveLength(2);
    },
  );

  test("a slow response, and a blocked event loop, cost no connection", { tags: "long" }, async () => {
    const node = await nodeWith(async () => {
      await sleep(10);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_000);
      return sleep(2_500).then(answering(200));
    });
    const { url, pairs } = await tcpBalancer([node.port]);
    expect([await sender(url)(), pairs.length]).toMatchObject([{ type: "reply" }, 1]);
  });
});

test("beats replace a watch's probes while the node is healthy", { tags: "long" }, async () => {
  let healthy = true;
  const nodes = [await serve({ isHealthy: () => healthy }), await serve({ isHealthy: () => healthy })];
  const probes = () => nodes.flatMap(({ requests }) => requests).filter(({ url }) => url.includes("/health"));
  const watch = newClient(...nodes.map(({ server }) => server.url)).watch("x");
  await watch.next();
  void watch.next();
  await sleep(3_000);
  expect(probes()).toEqual([]);
  healthy = false;
  await expect.poll(() => probes().length, POLLING).toBeGreaterThan(0);
  await watch.return();
});

describe("flow control", { tags: "long" }, () => {
  const LARGE = "v".repeat(700_000);
  const reading: ListenOptions["handler"] = async (request) => {
    await Promise.try(() => nodeHttpHost.readBody(request, 1 << 20)).catch(() => undefined);
    return answering(200)();
  };

  test("keeps small calls from waiting behind large ones on a link of 8 Mbit/s", async () => {
    const link = new Throttle(1_000);
    onTestFinished(() => link.close());
    const send = sender(await link.before((await nodeWith(reading)).port));
    const large = Array.from({ length: 8 }, () => send({ body: LARGE }));
    await sleep(500);
    for (const length of [10, 16_000, 10, 16_000]) {
      const startedAt = performance.now();
      await send({ body: "v".repeat(length) });
      expect(performance.now() - startedAt).toBeLessThan(1_000);
    }
    expect(link.maxQueued).toBeLessThan(500_000);
    link.bytesPerMs = 1_000_000;
    expect(await Promise.all(large)).toMatchObject(large.map(() => ({ type: "reply" })));
  });

  test("does not cap large bodies on a distant link", async () => {
    const roundTripMs = 200;
    const proxy = await TcpProxy.open((await nodeWith(reading)).port);
    onTestFinished(() => proxy.close());
    proxy.delay(roundTripMs / 2);
    const send = sender(proxy.url);
    const startedAt = performance.now();
    await Promise.all(Array.from({ length: 40 }, () => send({ body: LARGE })));
    // A fixed window that suits the slow link would need hundreds.
    expect((performance.now() - startedAt) / roundTripMs).toBeLessThan(25);
  });
});

test("a node with TLS offers the channel, but not over plain HTTP", { tags: "long" }, async () => {
  await using sandbox = new Sandbox();
  const authority = await createCa();
  const { files: tls } = await writeSet(sandbox.directory, authority);
  const node = await startNode({
    id: "A",
    host: "127.0.0.1",
    port: 0,
    dataDir: sandbox.folder("A"),
    tls,
    log() {},
  });
  sandbox.atEnd(() => node.stop());
  const port = Number(new URL(node.url).port);
  const { url, pairs } = await tcpBalancer([port]);
  const client = createClient({ nodes: [url.replace("http", "https")], ca: authority.cert });
  const values = Array.from({ length: 20 }, (_, at) => String(at).repeat(at * 1_000));
  await Promise.all(values.map((value, at) => client.put(`k${at}`, value)));
  expect(await Promise.all(values.map(async (_, at) => (await client.get(`k${at}`))?.text()))).toEqual(
    values,
  );
  expect([pairs.length, (await askForChannel(port)).status]).toEqual([1, 400]);
});
