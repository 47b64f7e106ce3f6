import type { Server, Socket } from "node:net";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { FastPath } from "../../../ec2-node/http/fast-path.ts";
import type { FastPathOptions } from "../../../ec2-node/http/fast-path-connection.ts";
import type { FastPathRequest } from "../../../ec2-node/http/fast-path-request.ts";
import { KnownHeaders, readHead } from "../../../ec2-node/http/fast-path-request.ts";
import { PlainResponse } from "../../../ec2-node/http/plain-response.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";
import { Uploads } from "../../../ec2-node/http/uploads.ts";
import { RawClient } from "./raw-client.ts";

/** Tests the lifetime and resource use of an HTTP fast path connection under various client behaviours. */

const GET = "GET /v1/kv/x HTTP/1.1\r\nhost: n\r\n\r\n";
const LONG_MS = 60_000;

const servers: Server[] = [];
const clients: RawClient[] = [];
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  for (const client of clients.splice(0)) client.socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

/**
 * Starts a server with only the fast path. `open` holds the open connections, and `sockets` the fast path's socket for every
 * connection so far.
 */
async function serve(options: Partial<FastPathOptions> = {}, answer = "5") {
  const fastPath = new FastPath({
    handler: async () => new PlainResponse(answer, { status: 200, headers: {} }) as unknown as Response,
    leave: (socket) => socket.destroy(),
    onUsed: () => undefined,
    firstWithinMs: LONG_MS,
    keepAliveMs: LONG_MS,
    bodyWithinMs: LONG_MS,
    lingerMs: LONG_MS,
    unread: new UnreadAnswers({ timeoutMs: LONG_MS }),
    uploads: new Uploads(),
    ...options,
  });
  const open = new Set<Socket>();
  const sockets: Socket[] = [];
  // Allow half-open sockets, as node:http does.
  const server = createServer({ allowHalfOpen: true }, (accepted) => {
    fastPath.take(accepted);
    const socket = accepted;
    sockets.push(socket);
    open.add(socket);
    socket.on("close", () => open.delete(socket));
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const dial = (behaviour?: { readonly closes: boolean }): RawClient => {
    const client = new RawClient(port, behaviour);
    clients.push(client);
    return client;
  };
  return { open, sockets, dial };
}

const gone = (open: ReadonlySet<Socket>) => expect.poll(() => open.size, { timeout: 20_000 }).toBe(0);

describe("closing fast path connections", () => {
  test("a connection that never sends anything is closed", async () => {
    const { open, dial } = await serve({ firstWithinMs: 50 });
    await dial().end();
    await gone(open);
  });

  test("a connection that stays idle after a response is closed", async () => {
    const { open, dial } = await serve({ keepAliveMs: 50 });
    const client = dial();
    client.send(GET);
    expect(await client.end()).toMatch(/\r\n\r\n5$/);
    await gone(open);
  });

  test("a connection stays open until its idle timeout, counted from its last bytes", async () => {
    // Fake only `setInterval`, which drives the idle check. Everything else uses the real clock.
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    const { open, dial } = await serve({ firstWithinMs: 4_000, keepAliveMs: 8_000 });
    const silent = dial();
    const client = dial();
    await expect.poll(() => open.size, { timeout: 20_000 }).toBe(2);
    await vi.advanceTimersByTimeAsync(4_000);
    expect(open.size).toBe(2);
    for (let round = 1; round <= 3; round++) {
      client.send(GET);
      await client.receive(new RegExp(`(?:HTTP[\\s\\S]*){${round}}`));
      await vi.advanceTimersByTimeAsync(8_000);
      if (round === 1) await silent.end();
      expect(open.size).toBe(1);
    }
    await vi.advanceTimersByTimeAsync(2_000);
    await client.end();
  });

  test("a connection that waits for a response is not closed as idle", async () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    let isAsked = false;
    let answer = (): void => undefined;
    const mayAnswer = new Promise<void>((resolve) => {
      answer = resolve;
    });
    const { open, dial } = await serve({
      keepAliveMs: 8_000,
      handler: async () => {
        isAsked = true;
        await mayAnswer;
        return new PlainResponse("5", { status: 200, headers: {} }) as unknown as Response;
      },
    });
    const client = dial();
    client.send(GET);
    await expect.poll(() => isAsked, { timeout: 20_000 }).toBe(true);
    await vi.advanceTimersByTimeAsync(60_000);
    answer();
    await client.receive(/\r\n\r\n5$/);
    expect(open.size).toBe(1);
    await vi.advanceTimersByTimeAsync(10_000);
    await client.end();
  });

  test("a connection is closed after its final response, even if the client keeps sending", async () => {
    const { open, dial } = await serve({ lingerMs: 50 });
    const client = dial({ closes: false });
    client.send(`${GET}\u0001 more than was announced`);
    await client.receive(/connection: close/);
    const sending = setInterval(() => client.send("and more "), 5);
    await gone(open);
    clearInterval(sending);
  });

  test("a connection is closed if the client does not read its response", { tags: "long" }, async () => {
    const { open, sockets, dial } = await serve(
      { unread: new UnreadAnswers({ timeoutMs: 100 }) },
      "x".repeat(8 << 20),
    );
    const client = dial();
    client.socket.pause();
    client.send(GET.repeat(4));
    await expect.poll(() => sockets.length, { timeout: 20_000 }).toBe(1);
    await gone(open);
  });
});

test("any amount of input after the last response is dropped", { tags: "long" }, async () => {
  const { dial } = await serve();
  const client = dial({ closes: false });
  client.send(`${GET}\u0001`);
  await client.receive(/connection: close/);
  client.send("x".repeat(32 << 20));
  await expect.poll(() => client.socket.writableLength, { timeout: 20_000 }).toBe(0);
});

test("unread bytes of a connection that is handed to node:http are not overwritten by reads on other connections", async () => {
  const left: Socket[] = [];
  const { dial } = await serve({
    leave: (socket) => {
      socket.pause();
      left.push(socket);
    },
  });
  const odd = "GET /metrics HTTP/1.1\r\nhost: n\r\n\r\n";
  const client = dial();
  client.send(odd);
  await expect.poll(() => left.length, { timeout: 20_000 }).toBe(1);
  const other = dial();
  other.send(GET.repeat(3));
  await other.receive(/(?:HTTP[\s\S]*){3}/);
  const pieces: Buffer[] = [];
  left[0]?.on("data", (piece: Buffer) => pieces.push(piece)).resume();
  await expect.poll(() => Buffer.concat(pieces).toString(), { timeout: 20_000 }).toBe(odd);
});

test("the socket timeout is cleared once a slow client has read its response", async () => {
  const { sockets, dial } = await serve({}, "x".repeat(8 << 20));
  const client = dial();
  client.socket.pause();
  client.send(GET);
  await expect.poll(() => sockets[0]?.timeout, { timeout: 20_000 }).toBe(LONG_MS);
  client.socket.resume();
  await expect.poll(() => client.received.length, { timeout: 20_000 }).toBeGreaterThan(8 << 20);
  await expect.poll(() => sockets[0]?.timeout, { timeout: 20_000 }).toBe(0);
});

test("a slow client can read the whole final response before the connection closes", {
  tags: "long",
}, async () => {
  const body = "x".repeat(8 << 20);
  const { dial } = await serve({ lingerMs: 10 }, body);
  const client = dial();
  client.socket.pause();
  client.send(`${GET}\u0001`);
  await sleep(200);
  client.socket.resume();
  const received = await client.end();
  expect(received.slice(received.indexOf("\r\n\r\n") + 4).length).toBe(body.length);
});

test("an empty line after a body does not end the connection", async () => {
  const { dial } = await serve({ leave: (socket) => socket.end("left") });
  const client = dial();
  client.send("PUT /v1/kv/x HTTP/1.1\r\nhost: n\r\ncontent-length: 1\r\n\r\nv\r\n");
  await client.receive(/connection: keep-alive/);
  // The next request moves the connection to node:http.
  client.send(GET);
  await client.receive(/left$/);
});

test("a pending request's body is not overwritten by data that arrives on other connections", {
  tags: "long",
}, async () => {
  const asked: FastPathRequest[] = [];
  let answer = (): void => undefined;
  const mayAnswer = new Promise<void>((resolve) => {
    answer = resolve;
  });
  const { dial } = await serve({
    handler: async (request) => {
      asked.push(request as unknown as FastPathRequest);
      await mayAnswer;
      return new PlainResponse("", { status: 200, headers: {} }) as unknown as Response;
    },
  });
  const put = (body: string) =>
    `PUT /v1/kv/x HTTP/1.1\r\nhost: n\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  // Use several sizes, because short bodies share memory and long ones do not. Bytes that follow a body have to wait.
  const bodies = ["first", "second", "x".repeat(5_000), "y".repeat(5_000), "z".repeat(100_000)];
  const conversations = [];
  for (const [at, body] of bodies.entries()) {
    const client = dial();
    client.send(put(body) + put(`behind ${at}`));
    conversations.push(client);
    await expect.poll(() => asked.length, { timeout: 20_000 }).toBe(at + 1);
  }
  const texts = () => asked.map(({ body }) => Buffer.from(body).toString("latin1"));
  expect(texts()).toEqual(bodies);
  answer();
  for (const client of conversations) await client.receive(/(?:HTTP[\s\S]*){2}/);
  expect(texts().slice(bodies.length).sort()).toEqual(bodies.map((_, at) => `behind ${at}`));
});

const putHead = (bytes: number) => `PUT /v1/kv/x HTTP/1.1\r\nhost: n\r\ncontent-length: ${bytes}\r\n\r\n`;

test("a body that arrives in many chunks is copied only a few times", async () => {
  const { dial } = await serve();
  const client = dial();
  client.send(putHead(0));
  await client.receive(/\r\n\r\n5$/);
  const copies = [vi.spyOn(Buffer, "concat"), vi.spyOn(Buffer, "allocUnsafeSlow")];
  client.socket.setNoDelay(true);
  const pieces = 2_000;
  client.send(putHead(pieces * 100));
  for (let sent = 0; sent < pieces; sent++) {
    client.send("v".repeat(100));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await client.receive(/\r\n\r\n5HTTP.*\r\n\r\n5$/s);
  for (const { mock } of copies) expect(mock.calls.length).toBeLessThan(15);
});

test("a large body is left to node:http, which checks the token first, until a write has succeeded", async () => {
  const leave = vi.fn((socket: Socket) => socket.destroy());
  const { dial } = await serve({ leave });
  const client = dial();
  client.send("GET /health HTTP/1.1\r\nhost: n\r\n\r\n", putHead(200_000), "v");
  await client.end();
  expect(leave).toHaveBeenCalledOnce();
});

test("a dropped upload gets 429, and the rest of its body is not read as requests", async () => {
  let hasRoom = true;
  const uploads = new Uploads(() => hasRoom);
  const { dial } = await serve({ uploads });
  const [older, newer] = [dial(), dial()];
  for (const [at, client] of [older, newer].entries()) {
    client.send(putHead(0), putHead(200_000), "v");
    await expect.poll(() => uploads.large.uploads.size, { timeout: 20_000 }).toBe(at + 1);
  }
  hasRoom = false;
  older.send("v".repeat(199_999));
  await newer.receive(/429.*connection: close.*"outcome":"none".*"overloaded"/is);
  newer.send(putHead(0));
  expect((await newer.end()).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["200", "429"]);
  await older.receive(/200.*HTTP\/1\.1 200/s);
  expect(uploads.large.bytes).toBe(0);
});

test("the upload of a client that has left frees its memory", async () => {
  const uploads = new Uploads();
  const client = (await serve({ uploads })).dial();
  client.send(putHead(100), "v");
  await expect.poll(() => uploads.small.bytes, { timeout: 20_000 }).toBeGreaterThan(0);
  client.socket.destroy();
  await expect.poll(() => uploads.small.bytes, { timeout: 20_000 }).toBe(0);
});

/** A regular expression that backtracks over the spaces would take about 20 ms per header, and time the test out. */
test("a header with thousands of spaces is parsed without a slowdown", () => {
  const head = Buffer.from(`GET /v1/kv/x HTTP/1.1\r\nhost: n\r\nx: a${" ".repeat(3900)}b \t\r\n\r\n`);
  for (let round = 0; round < 5_000; round++) {
    const found = readHead(head, new KnownHeaders());
    if (found.type !== "request") throw new Error("taken before");
    if (round === 0) expect(found.request.headers.get("x")).toMatch(/^a {3900}b$/);
  }
}, 20_000);
