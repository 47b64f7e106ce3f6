import type { ServerResponse } from "node:http";
import { Agent, request } from "node:http";
import type { Socket } from "node:net";
import { Server } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { nodeExchange, nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { HttpServer } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { createHandler } from "../../../shared/http/handler.ts";
import type { HttpRequest } from "../../../shared/http/request.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import { EMPTY_STORE, fakeNode } from "../../shared/http/support.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

const servers: HttpServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close(0)));
});

async function serve(
  node: NodeApi = fakeNode(),
  host = "127.0.0.1",
  port = 0,
  maxConnections = 1000,
): Promise<HttpServer> {
  const server = await listen({
    host,
    port,
    maxConnections,
    handler: createHandler(node, EMPTY_STORE, { host: nodeHttpHost }),
    hasFastPath: true,
  });
  servers.push(server);
  return server;
}

/** Sends a GET request over a keep-alive connection. */
function get(agent: Agent, url: string): Promise<{ status: number; connection: string | undefined }> {
  return new Promise((resolve, reject) => {
    const call = request(url, { agent }, (reply) => {
      reply.resume().on("end", () => {
        resolve({ status: reply.statusCode ?? 0, connection: reply.headers.connection });
      });
    });
    call.on("error", reject).end();
  });
}

describe("listening", () => {
  test("with port 0, the server picks a free port and reports it", async () => {
    const server = await serve();
    expect(server.port).toBeGreaterThan(0);
    expect(server.url).toBe(`http://127.0.0.1:${server.port}`);
    expect((await fetch(`${server.url}/status`)).status).toBe(200);
  });

  test.each(["/v1/kv/absent", "/nowhere"])(
    "the status line for %s includes the reason phrase",
    async (path) => {
      const { url } = await serve();
      expect((await fetch(`${url}${path}`)).statusText).toBe("Not Found");
    },
  );

  test("a server that listens on 0.0.0.0 reports a loopback URL", async () => {
    const server = await serve(fakeNode(), "0.0.0.0");
    expect(server.url).toBe(`http://127.0.0.1:${server.port}`);
    expect((await fetch(`${server.url}/status`)).status).toBe(200);
  });

  test("beyond the connection limit clients get 503 but peers are served, and closing a connection frees a slot", async () => {
    const { url } = await serve(fakeNode(), "127.0.0.1", 0, 2);
    const agents = [1, 2].map(() => new Agent({ keepAlive: true }));
    for (const agent of agents) expect((await get(agent, `${url}/status`)).status).toBe(200);
    const reply = await fetch(`${url}/v1/kv/key`, { method: "PUT", body: "value" });
    expect(reply.status).toBe(503);
    expect(reply.headers.get("connection")).toBe("close");
    expect(await reply.json()).toMatchObject({
      code: "too-many-connections",
      outcome: "none",
      detail: expect.stringMatching(/^this node has reached its limit of 2 connections: /),
    });
    expect(
      (await fetch(`${url}/v1/kv/key`, { headers: { "user-agent": "Go-http-client/1.1" } })).status,
    ).toBe(500);
    expect((await fetch(`${url}/raft`, { method: "POST", body: "{}" })).status).toBe(200);
    for (const agent of agents) agent.destroy();
    await expect.poll(async () => (await fetch(`${url}/status`)).status, { timeout: 20_000 }).toBe(200);
  });

  test("a port in use gives a one-line error with advice", async () => {
    const { port } = await serve();
    const error = await serve(fakeNode(), "127.0.0.1", port).catch((cause: unknown) => cause);
    expect(error).toBeInstanceOf(RaftLiteError);
    expect(error).toMatchObject({
      code: "port-in-use",
      message: `port ${port} is in use: stop the process that is using it, or choose another port with --port`,
    });
  });

  test.each([
    [80, "requires administrator privileges: choose a port above 1023"],
    [8000, "is reserved by the system: choose another"],
  ])("EACCES on port %i gives the advice: %s", async (port, advice) => {
    vi.spyOn(Server.prototype, "listen").mockImplementation(function (this: Server) {
      queueMicrotask(() => this.emit("error", Object.assign(new Error("listen"), { code: "EACCES" })));
      return this;
    });
    await expect(serve(fakeNode(), "127.0.0.1", port)).rejects.toThrow(advice);
  });

  test.each([
    ["192.0.2.1", 0, "bad-host"],
    ["no such host", 0, "bad-host"],
    ["127.0.0.1", 65_536, "bad-port"],
    ["127.0.0.1", -1, "bad-port"],
  ])("listening on host %s and port %i fails with %s", async (host, port, code) => {
    const error = await serve(fakeNode(), host, port).catch((cause: unknown) => cause);
    expect(error).toMatchObject({ name: "RaftLiteError", code });
    expect((error as Error).message).not.toContain("\n");
  });
});

describe("an invalid request", () => {
  test.each([
    ["text that is not HTTP", "hello\r\n\r\n", 400, "bad-http"],
    ["TLS", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 400, "bad-http"],
    [
      "two Content-Length headers",
      "POST /raft HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n",
      400,
      "bad-http",
    ],
    [
      "oversized headers",
      `GET / HTTP/1.1\r\nhost: x\r\nx: ${"y".repeat(70_000)}\r\n\r\n`,
      431,
      "headers-too-large",
    ],
    ["no Host header", "GET /status HTTP/1.1\r\n\r\n", 400, "missing-host"],
    ["two Host headers", "GET /status HTTP/1.1\r\nhost: a\r\nHost: b\r\n\r\n", 400, "bad-host"],
    ["a Host with invalid characters", "GET /status HTTP/1.1\r\nhost: <>\r\n\r\n", 400, "bad-host"],
    ["a Host with an invalid port", "GET /status HTTP/1.1\r\nhost: x:99999\r\n\r\n", 400, "bad-url"],
  ])("an invalid HTTP request gets a JSON error response: %s", async (_what, text, status, code) => {
    const { port } = await serve();
    const raw = new RawClient(port);
    raw.send(Buffer.from(text, "latin1"));
    const reply = await raw.receive(/\}$/);
    expect(reply).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
    expect(reply).toContain("application/problem+json");
    expect(JSON.parse(reply.slice(reply.indexOf("{")))).toMatchObject({ ok: false, code, status });
    raw.socket.destroy();
  });

  test.each([
    "GET /status HTTP/1.1\r\nhost: x\r\n\r\n",
    "GET http://anything.test/status HTTP/1.1\r\nhost: x\r\n\r\n",
    "GET /status HTTP/1.1\r\nhost:\r\n\r\n",
    "GET http://anything.test/status HTTP/1.1\r\nhost: x:99999\r\n\r\n",
    "GET /status HTTP/1.0\r\n\r\n",
    "GET /status HTTP/1.1\r\nhost: x\r\nexpect: nonsense\r\n\r\n",
  ])("%j is accepted as a valid request", async (text) => {
    const { port } = await serve();
    const raw = new RawClient(port);
    raw.send(text);
    expect(await raw.receive(/"raft":/)).toMatch(/^HTTP\/1\.[01] 200 /);
    raw.socket.destroy();
  });

  test("pipelined requests are answered in order", async () => {
    const { port } = await serve();
    const raw = new RawClient(port);
    raw.send("GET /health HTTP/1.1\r\nhost: x\r\n\r\nGET /v1/status/leader HTTP/1.1\r\nhost: x\r\n\r\n");
    expect(await raw.receive(/""$/)).toMatch(/"ok":true.*""$/s);
    raw.socket.destroy();
  });
});

/**
 * If a request arrives after a connection's final response, Node mistakes the response to it for the response to an earlier
 * request, and the process crashes. One socket read returns at most 64 KiB, so a larger body delays the requests after it.
 */
describe("requests pipelined behind a connection's final response", () => {
  const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;
  const put = (bytes: number) =>
    `PUT /v1/kv/y HTTP/1.1\r\nhost: x\r\ncontent-length: ${bytes}\r\n\r\n${"x".repeat(bytes)}`;
  /** Creates a fake node whose reads take a varying number of event loop turns. */
  function slowNode(): NodeApi {
    let asked = 0;
    const { read } = fakeNode();
    return fakeNode({
      async read(options) {
        for (let turns = asked++ % 5; turns >= 0; turns--) await nextTurn();
        return read(options);
      },
    });
  }
  const behind = [70_000, 65_536, 100_000].map(
    (bytes) => put(bytes) + get("/v1/kv/z") + get("/health?other"),
  );

  test("requests pipelined behind a request without a Host header do not crash the server", async () => {
    const { url, port } = await serve(slowNode());
    for (let round = 0; round < 15; round++) {
      const raw = new RawClient(port);
      raw.send(`GET / HTTP/1.1\r\n\r\n${behind[round % behind.length]}`);
      // All requests are answered: a missing Host header does not close the connection.
      const reply = await raw.receive(/"node":"A"\}$/);
      expect(reply).toMatch(/^HTTP\/1\.1 400 [\s\S]*"missing-host"[\s\S]*HTTP\/1\.1 200 /);
      raw.socket.destroy();
    }
    expect((await fetch(`${url}/health`)).status).toBe(200);
  });

  test("pipelined requests do not crash a closing server", { tags: "long" }, async () => {
    for (let round = 0; round < 15; round++) {
      const server = await serve(slowNode());
      const raw = new RawClient(server.port);
      raw.send(get("/health?other"));
      await raw.receive(/\}$/);
      const closed = server.close(20);
      raw.send(get("/health?other") + behind[round % behind.length]);
      expect(await raw.end()).toMatch(/connection: close/i);
      await closed;
    }
  });
});

describe("invalid bytes after a request", () => {
  /** Both cases declare a body of three bytes and send five, so two invalid bytes follow a valid request. */
  test.each(["connection: close\r\n", "x: y\r\n"])(
    "invalid bytes after a request do not affect its response (%j)",
    async (header) => {
      let finishCommand = () => {};
      const execute = new Promise<void>((resolve) => {
        finishCommand = resolve;
      });
      const outcome = {
        index: 7,
        ordinal: 0,
        term: 3,
        leader: "A",
        result: { ok: true, results: [{ ok: true, ModifyIndex: 7 }] },
      };
      const node = fakeNode({ execute: () => execute.then(() => outcome) });
      const server = await serve(node);
      const client = new RawClient(server.port);
      client.send(`PUT /v1/kv/x HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n${header}\r\nvalue`);
      // Wait for an error response on a second connection. By then, any response to the extra bytes would have arrived too,
      // because it waits for no other node.
      const witness = new RawClient(server.port);
      witness.send("nonsense\r\n\r\n");
      await witness.end();
      expect(client.received).toBe("");
      finishCommand();
      expect(await client.end()).toMatch(/^HTTP\/1\.1 200 .*true$/s);
    },
  );

  test("a delete refuses a field in a chunked body", async () => {
    const client = new RawClient((await serve()).port);
    client.send(
      "DELETE /v1/kv/x HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n5\r\ncas=5\r\n0\r\n\r\n",
    );
    expect(await client.receive(/"code"/)).toMatch(/^HTTP\/1\.1 400 /);
    client.socket.destroy();
  });

  test("a write that does not wait for its body gets its own response if that body is invalid", async () => {
    const server = await listen({
      host: "127.0.0.1",
      port: 0,
      handler: () => nextTurn(new Response("true")),
    });
    servers.push(server);
    const client = new RawClient(server.port);
    client.send("DELETE /orders/1 HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\nnonsense\r\n");
    expect(await client.receive(/\r\n\r\n/)).toMatch(/^HTTP\/1\.1 200 /);
    client.socket.destroy();
  });

  test("further input after invalid bytes adds no work to the request that is in flight", async () => {
    const responses: ServerResponse[] = [];
    const handler = (request: HttpRequest) => {
      responses.push(nodeExchange(request)!.res);
      return new Promise<Response>(() => {});
    };
    const server = await listen({ host: "127.0.0.1", port: 0, handler });
    servers.push(server);
    const client = new RawClient(server.port);
    const sendAndWait = async (text: string) => {
      client.send(text);
      await vi.waitUntil(() => responses[0]?.req.socket.bytesRead === client.socket.bytesWritten, POLLING);
      return responses[0]!.listenerCount("close");
    };
    const listeners = await sendAndWait("GET /held HTTP/1.1\r\nhost: x\r\n\r\nnot HTTP\r\n");
    expect(await sendAndWait("x".repeat(1 << 20))).toBe(listeners);
  });

  test("invalid bytes get an error response if no request is in flight, or if they are in that request's body", async () => {
    const server = await serve();
    for (const sent of [
      "GET /status HTTP/1.1\r\n\u0000\r\n\r\n",
      "PUT /v1/kv/x HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\nnonsense\r\n",
    ]) {
      const client = new RawClient(server.port);
      client.send(sent);
      expect(await client.end()).toMatch(/^HTTP\/1\.1 400 .*"code":"bad-http"/s);
    }
  });
});

describe("a request that is answered before its body has come", () => {
  test.each(["GET", "HEAD"])(
    "%s gets a complete response before its announced body arrives",
    async (method) => {
      const server = await serve();
      const client = new RawClient(server.port);
      client.send(`${method} /status HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\n`);
      expect(await client.receive(/\r\n\r\n/)).toMatch(/^HTTP\/1\.1 200 /);
      client.socket.destroy();
    },
  );
});

describe("close", () => {
  test("`close()` immediately drops idle connections, including unused ones", async () => {
    const server = await serve();
    const agent = new Agent({ keepAlive: true });
    await get(agent, `${server.url}/status`);
    const unused = new RawClient(server.port);
    await new Promise((resolve) => unused.socket.once("connect", resolve));
    // Make a request on a later connection, to be sure that the server has accepted the unused connection.
    await fetch(`${server.url}/status`, { headers: { connection: "close" } });
    await server.close(60_000);
    await unused.end();
    agent.destroy();
  });

  test("`close()` lets a request in flight finish, then closes its connection", async () => {
    const asked = Promise.withResolvers<void>();
    const answer = Promise.withResolvers<void>();
    const execute: NodeApi["execute"] = async () => {
      asked.resolve();
      await answer.promise;
      return { index: 1, ordinal: 0, term: 1, leader: "A", result: "OK" };
    };
    const server = await serve(fakeNode({ execute }));
    const reply = fetch(`${server.url}/command`, { method: "POST", body: '{"cmd":"SET x=5"}' });
    await asked.promise;
    const closed = server.close(60_000);
    answer.resolve();
    expect((await reply).status).toBe(200);
    expect((await reply).headers.get("connection")).toBe("close");
    expect((await (await reply).json()).ok).toBe(true);
    await closed;
    await expect(fetch(`${server.url}/status`)).rejects.toThrow();
  });

  test("`close()` aborts requests that outlast the grace period", async () => {
    const asked = Promise.withResolvers<void>();
    const execute = (): Promise<never> => {
      asked.resolve();
      return new Promise(() => undefined);
    };
    const server = await serve(fakeNode({ execute }));
    const reply = fetch(`${server.url}/command`, { method: "POST", body: '{"cmd":"SET x=5"}' });
    reply.catch(() => undefined);
    await asked.promise;
    await server.close(20);
    await expect(reply).rejects.toThrow();
  });

  test("`close()` is idempotent", async () => {
    const server = await serve();
    await Promise.all([server.close(), server.close()]);
    await server.close();
  });
});

test("a client that leaves before an early 429 keeps no timer running", async () => {
  const [arrived, left] = [Promise.withResolvers<Socket>(), Promise.withResolvers<Response>()];
  const handler = (request: object) => {
    const { req } = nodeExchange(request as Request)!;
    req.on("close", () => left.resolve(new Response("", { status: 429 })));
    arrived.resolve(req.socket);
    return left.promise;
  };
  const server = await listen({ host: "127.0.0.1", port: 0, handler });
  servers.push(server);
  const client = new RawClient(server.port);
  client.send("PUT /a HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 1000\r\n\r\nxx");
  const socket = await arrived.promise;
  const timers = vi.spyOn(globalThis, "setTimeout");
  client.socket.resetAndDestroy();
  const linger = () => timers.mock.results[timers.mock.calls.findIndex(([, ms]) => ms === 60_000)]?.value;
  await left.promise;
  // Wine delivers the reset as an ordinary end, after which the server sends nothing.
  await vi.waitUntil(() => linger() ?? socket.writableEnded);
  expect(linger()?.hasRef()).not.toBe(true);
});
