import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, onTestFinished, test } from "vitest";
import { FastPathRequest } from "../../../ec2-node/http/fast-path-request.ts";
import { nodeExchange, nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { MalformedRequests } from "../../../ec2-node/http/malformed-requests.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import type { HttpRequest } from "../../../shared/http/request.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

/** Tests what one connection can make a node hold or do. */

const get = (path: string, headers = "") => `GET ${path} HTTP/1.1\r\nhost: n\r\n${headers}\r\n`;
const put = (key: string, value: string) =>
  `PUT /v1/kv/${key} HTTP/1.1\r\nhost: n\r\ncontent-length: ${value.length}\r\n\r\n${value}`;
const reply = (body: string | Uint8Array) => nodeHttpHost.respond(body, { status: 200, headers: {} });

async function serve(handler: (request: HttpRequest) => Promise<Response>, hasFastPath = true) {
  const server = await listen({ host: "127.0.0.1", port: 0, hasFastPath, handler });
  onTestFinished(() => server.close(0));
  return new RawClient(server.port);
}

function socketOf(request: HttpRequest): Socket {
  return request instanceof FastPathRequest ? (request.socket as Socket) : nodeExchange(request)!.req.socket;
}

describe.each([
  ["the fast path", true],
  ["node:http", false],
])("on %s", (_, hasFastPath) => {
  test("a pipeline is read no faster than it is answered", { tags: ["long"] }, async () => {
    // Each request has 4 KiB, so that reads do not cut a head, which would leave the fast path.
    const one = put("k", "v".repeat(4040));
    let answered = 0;
    let maxAheadBytes = 0;
    const client = await serve(async (request) => {
      await nodeHttpHost.readBody(request, one.length);
      for (let turn = 0; turn < 3; turn++) await nextTurn();
      maxAheadBytes = Math.max(maxAheadBytes, socketOf(request).bytesRead - answered++ * one.length);
      return reply("");
    }, hasFastPath);
    client.send(one.repeat(2000));
    await expect.poll(() => answered, POLLING).toBe(2000);
    expect(maxAheadBytes).toBeLessThan(5_000_000);
  });

  test("a deep pipeline lets others have a turn, and stays in order", { tags: ["long"] }, async () => {
    const numbers = Array.from({ length: 4000 }, (_, at) => String(at));
    let inTurn = 0;
    let maxInTurn = 0;
    const client = await serve(async (request) => {
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      maxInTurn = Math.max(maxInTurn, inTurn);
      return reply(`<${request.url.split("/").at(-1)}>`);
    }, hasFastPath);
    // The requests have one length that divides a socket's reads, because a cut head would leave the fast path.
    client.send(
      numbers.map((number) => get(`/v1/kv/${number}`, `a: ${"b".repeat(26 - number.length)}\r\n`)).join(""),
    );
    expect((await client.receive(/<3999>$/)).match(/(?<=<)\d+/g)).toEqual(numbers);
    expect(maxInTurn).toBeLessThan(600);
  });
});

test("few responses pile up behind a blocking read", { tags: ["long"] }, async () => {
  const change = Promise.withResolvers<void>();
  let started = 0;
  const client = await serve(async (request) => {
    started++;
    if (request.url.includes("index")) await change.promise;
    return reply(request.url.endsWith("/last") ? "last" : "");
  });
  client.send(get("/v1/kv/k?index=1") + get("/v1/kv/k").repeat(5000) + get("/v1/kv/last"));
  await expect.poll(() => started, POLLING).toBeGreaterThan(1);
  for (let turn = 0; turn < 20; turn++) await nextTurn();
  expect(started).toBeLessThan(100);
  change.resolve();
  await client.receive(/last$/);
  expect(started).toBe(5002);
});

describe.each([
  [
    "the node's",
    (body: ReadableStream<Uint8Array>) => nodeHttpHost.respond(body, { status: 200, headers: {} }),
  ],
  ["a program's", (body: ReadableStream<Uint8Array>) => new Response(body)],
])("a stream of %s", (_, respond) => {
  /** `/held` is never answered. Other responses have one chunk, and never end. */
  async function serveStream() {
    const stream = { isOpen: false };
    const client = await serve(async (request) => {
      if (request.url.endsWith("/held")) return new Promise(() => {});
      stream.isOpen = true;
      return respond(
        new ReadableStream({
          start: (controller) => controller.enqueue(Buffer.from("first chunk")),
          cancel() {
            stream.isOpen = false;
          },
        }),
      );
    });
    return { client, stream };
  }

  test("is not collected in memory if the request's body is missing", async () => {
    const { client, stream } = await serveStream();
    client.send(get("/stream", "content-length: 1\r\n"));
    await client.receive(/first chunk/);
    client.socket.resetAndDestroy();
    await expect.poll(() => stream.isOpen, POLLING).toBe(false);
  });

  test("is canceled if a CONNECT ends the connection before its turn", async () => {
    const { client, stream } = await serveStream();
    client.send(get("/held") + get("/stream"));
    await expect.poll(() => stream.isOpen, POLLING).toBe(true);
    client.send("CONNECT n:80 HTTP/1.1\r\nhost: n\r\n\r\n");
    await expect.poll(() => stream.isOpen, POLLING).toBe(false);
  });
});

test("a write that got 408 is not executed when the rest of it arrives", async () => {
  const malformed = new MalformedRequests();
  let executed = 0;
  const server = createServer({ headersTimeout: 20, connectionsCheckingInterval: 5 }, () => executed++);
  server.on("clientError", (error, socket) => malformed.refuse(error, socket));
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const closed = new Promise((resolve) => server.on("connection", (socket) => socket.on("close", resolve)));
  const client = new RawClient((server.address() as AddressInfo).port, { closes: false });
  const request = put("k", "v");
  client.send(request.slice(0, 10));
  await client.receive(/^HTTP\/1.1 408 .*request-timeout/s);
  client.socket.end(request.slice(10));
  await closed;
  expect(executed).toBe(0);
});

test("a program's own route does not leave a client waiting for 100 Continue", async () => {
  const client = await serve(async (request) => new Response(await (request as Request).text()));
  client.send("POST /own HTTP/1.1\r\nhost: n\r\nexpect: 100-continue\r\ncontent-length: 4\r\n\r\n");
  await client.receive(/^HTTP\/1.1 100 /);
  client.send("body");
  await client.receive(/HTTP\/1.1 200 .*body/s);
});
