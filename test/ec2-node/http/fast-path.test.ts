import type { Socket } from "node:net";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { FastPath } from "../../../ec2-node/http/fast-path.ts";
import { KnownHeaders, readHead } from "../../../ec2-node/http/fast-path-request.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { HttpServer } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { createHandler } from "../../../shared/http/handler.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import { keyTarget } from "../../../shared/protocol/key-target.ts";
import type { CommandOutcome } from "../../../shared/replica/requests.ts";
import { EMPTY_STORE, fakeNode } from "../../shared/http/support.ts";
import { RawClient } from "./raw-client.ts";

/**
 * Tests the fast path, which serves simple requests without node:http. Every route test (support.ts) also checks that it
 * responds as node:http does.
 */

const servers: HttpServer[] = [];
const clients: RawClient[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.socket.destroy();
  await Promise.all(servers.splice(0).map((server) => server.close(0)));
});

async function serve(node: NodeApi = fakeNode(), hasFastPath = true): Promise<HttpServer> {
  const handler = createHandler(node, EMPTY_STORE, { host: nodeHttpHost });
  const server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath });
  servers.push(server);
  return server;
}

function dial({ port }: HttpServer): RawClient {
  const client = new RawClient(port);
  clients.push(client);
  return client;
}

const command = (cmd: string, ...headers: string[]) => {
  const body = JSON.stringify({ cmd });
  return ["POST /command HTTP/1.1", "host: n", `content-length: ${body.length}`, ...headers, "", body].join(
    "\r\n",
  );
};
const put = (path: string, body = "v") =>
  `PUT ${path} HTTP/1.1\r\nHost: 127.0.0.1:8000\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;

/** Creates a fake node whose commands stay pending until the test answers them. A command's result is its own text. */
function slowNode() {
  const asked: { readonly text: string; answer(): void }[] = [];
  const node = fakeNode({
    execute: (_schema, bytes) =>
      new Promise((resolve) => {
        const text = new TextDecoder().decode(bytes);
        const outcome: CommandOutcome = { index: 1, ordinal: 0, term: 1, leader: "A", result: text };
        asked.push({ text, answer: () => resolve(outcome) });
      }),
  });
  return { node, asked };
}

describe("which requests use the fast path, the HTTP parser that bypasses node:http", () => {
  const head = (text: string) => readHead(Buffer.from(text, "latin1"), new KnownHeaders()).type;
  const get = (path: string, ...headers: string[]) =>
    [`GET ${path} HTTP/1.1`, "host: n", ...headers, "", ""].join("\r\n");

  test.each([
    ["a command", command("SET x=1")],
    ["a put", put("/v1/kv/x")],
    ["a put with an empty body", put("/v1/kv/x", "")],
    ["a batch", put("/v1/kv").replace("PUT", "POST")],
    ["a read", get("/v1/kv/a/b//c")],
    ["a key in percent-encoding", get("/v1/kv/%C3%A4%2F%2e")],
    ["a key with punctuation", get("/v1/kv/!$&'()*+,-;=:@[]{}|^~\"")],
    ["a put with cas and flags", put("/v1/kv/x?cas=5&flags=7")],
    ["a put with an expiry", put("/v1/kv/x?expire-in=1m30.5s&cas=0")],
    ["a read with raw, stale and timeout", get("/v1/kv/x?raw&stale&timeout=500ms")],
    ["a transaction", put("/v1/txn", "[]")],
    ["a transaction of Consul's Go client", put("/v1/txn?dc=dc1&stale=", "[]")],
    ["a blocking read", get("/v1/kv/x?index=5&wait=1m30.5s")],
    ["a blocking read with empty index and wait", get("/v1/kv/x?index=&wait=")],
    ["a list", get("/v1/kv/x?recurse")],
    ["a watch of Consul's Go client", get("/v1/kv/a/?consistent=&dc=dc1&index=5&recurse=&wait=15000ms")],
    ["a long key with ?sent-key", get(keyTarget(`/!~*'()${"ä".repeat(250)}`, ["recurse"]))],
    ["a page", get(`/v1/kv/a?recurse&page-size=9&page-after=${"%C3%A4".repeat(250)}&page-reverse`)],
    ["a prefix's first list", get("/v1/kv/a?recurse&changes")],
    ["a prefix's changes", get(`/v1/kv/a?recurse&changes=${"0f".repeat(16)}&index=5&wait=30000ms`)],
    ["a key listing with a separator", get("/v1/kv/a/?keys=&separator=%2F")],
    ["a watch of Python's clients", get("/v1/kv/a/?index=5&wait=10.0s&recurse=1&token=a-b&stale=True")],
    ["a key that begins with a dot", get("/v1/kv/.a/..b/%2e%2e%2e?raw")],
    ["a session's renewal", put(`/v1/session/renew/${crypto.randomUUID()}`, "")],
    ["a health check", get("/health")],
    ["a status request without the log", get("/status?log=0")],
    ["a deletion", get("/v1/kv/x").replace("GET", "DELETE")],
    ["credentials", get("/v1/kv/x", "authorization: Bearer t")],
    [
      "a client's usual headers",
      get("/v1/kv/x", "user-agent: curl/8.0 (x; y)", "accept: */*", "connection: keep-alive"),
    ],
    ["a language beside a fetch mode", get("/v1/kv/x", "accept-language: *", "sec-fetch-mode: cors")],
    ["an IPv6 address as Host", get("/v1/kv/x").replace("host: n", "host: [::1]:8000")],
  ])("the HTTP fast path handles this request without node:http: %s", (_what, text) =>
    expect(head(text)).toBe("request"),
  );

  test.each([
    ["an unsupported route", get("/status")],
    ["a HEAD request", get("/v1/kv/x").replace("GET", "HEAD")],
    ["a lower-case method", get("/v1/kv/x").replace("GET", "get")],
    ["an upper-case path", get("/V1/KV/x")],
    ["a browser request with Origin", get("/v1/kv/x", "Origin: http://n")],
    [
      "a browser request with Sec-Fetch-Site",
      get("/v1/kv/x", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: cors"),
    ],
    ["a browser request with only Accept-Language", get("/v1/kv/x", "Accept-Language: en")],
    ["GET on the transaction route", get("/v1/txn")],
    ["a fragment behind a query", get("/v1/kv/x?index=5#b")],
    ["an unknown parameter", get("/v1/kv/x?more=1")],
    ["a path with dot segments", get("/v1/kv/../../status")],
    ["a percent-encoded dot segment", get("/v1/kv/%2E%2e/x")],
    ["a dot segment inside the key", get("/v1/kv/a/%2e%2e/b")],
    ["a dot segment at the end", get("/v1/kv/a/.")],
    ["a dot segment before a query", get("/v1/kv/a/.%2E?raw")],
    ["GET on the route that creates a session", get("/v1/session/create")],
    ["PUT on the health route", put("/health")],
    ["a status with a log", get("/status?log=05")],
    ["a backslash", get("/v1/kv/a\\b")],
    ["a fragment", get("/v1/kv/a#b")],
    ["a non-ASCII path", get("/v1/kv/\u00e4")],
    ["an absolute URL as the target", get("http://n/v1/kv/x")],
    ["HTTP/1.0", get("/v1/kv/x").replace("1.1", "1.0")],
    ["no Host header", get("/v1/kv/x").replace("host: n\r\n", "")],
    ["two Host headers", get("/v1/kv/x", "host: m")],
    ["an invalid Host header", get("/v1/kv/x").replace("host: n", "host: n:99999")],
    ["two Content-Length headers", put("/v1/kv/x").replace("\r\n\r\n", "\r\ncontent-length: 1\r\n\r\n")],
    ["an invalid Content-Length", put("/v1/kv/x").replace("Length: 1", "Length: +1")],
    ["a put without a length", put("/v1/kv/x").replace("Content-Length: 1\r\n", "")],
    ["a read with a body", get("/v1/kv/x", "content-length: 0")],
    ["a body beyond the limit", put("/v1/kv/x").replace("Length: 1", "Length: 1048577")],
    ["a chunked body", put("/v1/kv/x").replace("Content-Length: 1", "transfer-encoding: chunked")],
    ["Expect: 100-continue", put("/v1/kv/x").replace("\r\n\r\n", "\r\nexpect: 100-continue\r\n\r\n")],
    ["an upgrade", get("/v1/kv/x", "upgrade: h2c", "connection: upgrade")],
    ["Connection: close", get("/v1/kv/x", "connection: close")],
    ["a header in two lines", get("/v1/kv/x", "a: b", " c")],
    ["a header without a name", get("/v1/kv/x", ": b")],
    ["a space before the colon", get("/v1/kv/x", "content-length : 5")],
    ["a line that ends in LF without CR", get("/v1/kv/x").replace("host: n\r\n", "host: n\n")],
    ["control characters", get("/v1/kv/x", "a: \u0000")],
    ["incomplete headers", "GET /v1/kv/x HTTP/1.1\r\nhost: n\r\n"],
    ["oversized headers", get("/v1/kv/x", `a: ${"b".repeat(5000)}`)],
  ])("the HTTP fast path passes this request to node:http: %s", (_what, text) =>
    expect(head(text)).toBe("other"),
  );
});

test("the fast path and node:http send the same response", async () => {
  const fields = async (server: HttpServer) => {
    const raw = dial(server);
    raw.send(command("SET x=1"));
    const [head = "", body] = (await raw.receive(/\}$/)).split("\r\n\r\n");
    const [status, ...lines] = head.split("\r\n");
    const names = lines.map((line) => line.toLowerCase().replace(/^(date: ).*/, "$1"));
    return { status: status?.split(" ")[1], names: names.sort(), body };
  };
  expect(await fields(await serve())).toEqual(await fields(await serve(fakeNode(), false)));
});

test("the fast path serves pipelined requests one at a time, in order", async () => {
  const { node, asked } = slowNode();
  const raw = dial(await serve(node));
  raw.send(command("SET x=1") + command("SET x=2"), command("SET x=3"));
  for (const number of [1, 2, 3]) {
    await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(number);
    asked[number - 1]?.answer();
    await raw.receive(new RegExp(`"result":"SET x=${number}"\\}$`));
  }
});

test("the fast path reads a body that arrives in several chunks", async () => {
  const { node, asked } = slowNode();
  const raw = dial(await serve(node));
  const request = command("SET x=1");
  raw.send(request.slice(0, -8));
  for (const letter of request.slice(-8)) {
    await new Promise((resolve) => setImmediate(resolve));
    raw.send(letter);
  }
  await expect.poll(() => asked.map(({ text }) => text), { timeout: 20_000 }).toEqual(["SET x=1"]);
  asked[0]?.answer();
  await raw.receive(/"result":"SET x=1"\}$/);
});

test("the fast path hands a connection to node:http at the first unsupported request, and loses no bytes", async () => {
  const raw = dial(await serve());
  raw.send(command("SET x=1"));
  await raw.receive(/\}$/);
  raw.send("GET /health?other HT");
  raw.send("TP/1.1\r\nhost: n\r\n\r\n");
  await raw.receive(/"node":"A"\}$/);
  raw.send(command("SET x=2"));
  await raw.receive(/"node":"A"\}HTTP\/1\.1 200 [\s\S]*\}$/);
});

test("a request that the HTTP fast path cannot handle is still served when pipelined behind one that it can", async () => {
  const raw = dial(await serve());
  raw.send(`${command("SET x=1")}GET /health?other HTTP/1.1\r\nhost: n\r\n\r\n`);
  await raw.receive(/"node":"A"\}$/);
});

test("the fast path rejects input that is not HTTP with 400, as node:http does", async () => {
  const raw = dial(await serve());
  raw.send("\u0016\u0003\u0001 not HTTP\r\n\r\n");
  expect(await raw.end()).toMatch(/^HTTP\/1\.1 400 /);
});

test("a client that has closed its sending side still gets its answer, and the connection ends", async () => {
  const { node, asked } = slowNode();
  const raw = dial(await serve(node));
  raw.send(command("SET x=1"));
  await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(1);
  raw.socket.end();
  asked[0]?.answer();
  expect(await raw.end()).toMatch(/"result":"SET x=1"\}$/);
});

test("a client that goes away does not disturb other clients", async () => {
  const { node, asked } = slowNode();
  const server = await serve(node);
  const raw = dial(server);
  raw.send(command("SET x=1"));
  await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(1);
  raw.socket.resetAndDestroy();
  await raw.end();
  asked[0]?.answer();
  const other = dial(server);
  other.send(command("SET x=2"));
  await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(2);
  asked[1]?.answer();
  await other.receive(/"result":"SET x=2"\}$/);
});

describe("when the server closes", () => {
  test("a closing server answers a request in flight, then closes the connection", async () => {
    const { node, asked } = slowNode();
    const server = await serve(node);
    const raw = dial(server);
    raw.send(command("SET x=1"));
    await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(1);
    const closed = server.close();
    asked[0]?.answer();
    expect(await raw.end()).toMatch(/connection: close[\s\S]*"result":"SET x=1"\}$/);
    await closed;
  });

  test("a closing server drops idle connections", async () => {
    const server = await serve();
    const raw = dial(server);
    raw.send(command("SET x=1"));
    await raw.receive(/\}$/);
    await server.close();
    await raw.end();
  });

  test("a closing server drops requests that outlast the grace period", async () => {
    const { node, asked } = slowNode();
    const server = await serve(node);
    const raw = dial(server);
    raw.send(command("SET x=1"));
    await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(1);
    await server.close(10);
    await raw.end();
  });
});

test("no more requests are read from a client that does not read its answers", { tags: "long" }, async () => {
  const large = "x".repeat(1 << 20);
  let asked = 0;
  const node = fakeNode({
    execute: async () => {
      asked++;
      return { index: 1, ordinal: 0, term: 1, leader: "A", result: large };
    },
  });
  const raw = dial(await serve(node));
  raw.socket.pause();
  const requests = 200;
  raw.send(command("SET x=1").repeat(requests));
  await expect.poll(() => asked, { timeout: 20_000 }).toBeGreaterThan(0);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(asked).toBeLessThan(requests / 2);
  raw.socket.resume();
  await expect.poll(() => asked, { timeout: 20_000 }).toBe(requests);
});

test("an application's own routes receive a complete fetch Request", async () => {
  const own = async (request: Request) =>
    new Response(`${request.headers.get("x-from")} ${await request.text()} ${request.signal.aborted}`);
  const handler = createHandler(fakeNode(), EMPTY_STORE, { host: nodeHttpHost, fetch: own });
  const server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath: true });
  const client = new RawClient(server.port);
  client.send("PUT /command HTTP/1.1\r\nhost: x\r\nx-from: me\r\ncontent-length: 5\r\n\r\nhello");
  expect(await client.receive(/me hello false$/)).toMatch(/^HTTP\/1\.1 200 /);
  client.socket.destroy();
  await server.close(0);
});

test("the fast path closes at most 100 connections per turn of the event loop", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const fastPath = new FastPath({ firstWithinMs: 1000, keepAliveMs: 1000 } as never);
  const end = vi.fn();
  for (let at = 0; at < 250; at++) fastPath.endSoon({ end } as unknown as Socket);
  for (const ended of [100, 200, 250]) {
    vi.advanceTimersToNextTimer();
    expect(end).toHaveBeenCalledTimes(ended);
  }
  expect(vi.getTimerCount()).toBe(0);
});
