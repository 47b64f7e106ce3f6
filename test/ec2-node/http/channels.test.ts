import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { CANCEL, Channel, LAST, MORE } from "../../../ec2-node/channel.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { ListenOptions } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";
import { Uploads } from "../../../ec2-node/http/uploads.ts";
import { POLLING } from "../../support/until.ts";
import { askForChannel, frame, rawChannel } from "./raw-channel.ts";
import type { Setup } from "./watch/support.ts";
import { serve } from "./watch/support.ts";

const TOKEN = "t".repeat(32);
const isHealthy = () => true;

async function open(setup: Setup = {}) {
  const node = await serve({ isHealthy, ...setup });
  return { ...node, ...(await rawChannel(node.server.port)) };
}

async function openWith(handler: ListenOptions["handler"], options: Partial<ListenOptions> = {}) {
  const server = await listen({ host: "127.0.0.1", port: 0, handler, isHealthy, ...options });
  onTestFinished(() => server.close(0));
  return { server, ...(await rawChannel(server.port)) };
}

const respond = (body: string) => nodeHttpHost.respond(body, { status: 200, headers: {} });

describe("a node declines a channel", () => {
  test.each([
    "Forwarded: for=10.0.0.1",
    "X-Forwarded-For: 10.0.0.1",
    "X-Forwarded-Host: raft.example",
    "X-Forwarded-Proto: https",
    "X-Real-IP: 10.0.0.1",
    "Via: 1.1 proxy",
  ])("to a request with %s", async (header) => {
    const { server } = await serve({ isHealthy });
    expect((await askForChannel(server.port, `${header}\r\n`)).status).toBe(404);
  });

  test("beyond its limit of connections", async () => {
    const { server } = await open({ maxConnections: 1 });
    expect((await askForChannel(server.port)).status).toBe(503);
  });

  test("to a machine that it does not know, even with the secret", async () => {
    const protection = { knows: () => false, admits: () => true, refusalOf: async () => null };
    const { server } = await serve({ isHealthy, protection: protection as never });
    expect((await askForChannel(server.port)).status).toBe(404);
  });
});

test("each call on a channel needs its own token", async () => {
  const { channel, response } = await open({ handlerOptions: { token: TOKEN } });
  channel.send(1, LAST, `GET /v1/kv/x?raw\nauthorization: Bearer ${TOKEN}`);
  channel.send(2, LAST, "GET /v1/kv/x?raw");
  channel.send(3, LAST, "GET /v1/kv/x?raw\nauthorization: Bearer wrong");
  expect(await response(1)).toMatchObject({ status: 200, body: "1" });
  expect([(await response(2)).status, (await response(3)).status]).toEqual([401, 401]);
});

test("a read that has waited for room is refused if its token was revoked meanwhile", {
  tags: "long",
}, async () => {
  let token = TOKEN;
  const { socket, set, requests, response } = await open({ handlerOptions: { token: () => token } });
  set("x", "v".repeat(500_000));
  const head = `GET /v1/kv/x\nauthorization: Bearer ${TOKEN}`;
  socket.pause().write(Buffer.concat(Array.from({ length: 30 }, (_, at) => frame(at + 1, LAST, head))));
  await expect.poll(() => requests.length, POLLING).toBe(30);
  token = "u".repeat(32);
  socket.resume();
  expect([(await response(1)).status, (await response(30)).status]).toEqual([200, 401]);
});

test.each([
  "POST /raft",
  "GET /metrics",
  "POST /v1/../raft",
  "POST /v1/kv/../../raft",
  "POST /v1/kv/%2e%2E/.%2e/raft",
  "POST /v1/kv/..\\..\\raft",
  "GET //other/v1/kv/x",
  "GET http://other/v1/kv/x",
  "PATCH /v1/kv/x",
])("%s does not reach the handler", async (line) => {
  const { channel, response, requests } = await open();
  channel.send(1, LAST, line);
  expect([(await response(1)).status, requests]).toEqual([400, []]);
});

test("an empty Host header does not turn a path's first segment into the host", async () => {
  const { server } = await serve({ isHealthy });
  const { channel, response } = await rawChannel(server.port, "");
  channel.send(1, LAST, "GET /v1/metrics");
  channel.send(2, LAST, "POST /v1/raft", "{}");
  expect([(await response(1)).status, (await response(2)).status]).toEqual([404, 404]);
});

test("a program's response that cannot be sent costs only its call", async () => {
  const once = new Response("own");
  const { channel, response, canceled } = await open({ handlerOptions: { fetch: async () => once } });
  channel.send(1, LAST, "GET /v1/own");
  expect((await response(1)).body).toBe("own");
  channel.send(2, LAST, "GET /v1/own");
  await expect.poll(() => canceled, POLLING).toEqual([2]);
  channel.send(3, LAST, "GET /v1/kv/x?raw");
  expect((await response(3)).body).toBe("1");
});

test.each<[string, Buffer[]]>([
  [
    "uses a canceled call's number again",
    [frame(1, LAST, "GET /v1/kv/x"), frame(1, CANCEL), frame(1, LAST, "GET /v1/kv/y")],
  ],
  ["sends a part of a call that it has not begun", [frame(1, LAST, "", "body")]],
  ["sends a long body without its length", [frame(1, MORE, "PUT /v1/kv/x")]],
  [
    "sends more than it announced",
    [frame(1, MORE, "PUT /v1/kv/x\ncontent-length: 2"), frame(1, LAST, "", "abc")],
  ],
  ["sends a head over 16 KiB", [frame(1, LAST, `GET /v1/kv/${"k".repeat(17_000)}`)]],
  ["sends an unknown kind of frame", [frame(1, 9, "GET /v1/kv/x")]],
])("a node disconnects a client that %s", async (_what, frames) => {
  const { socket, closed } = await open();
  socket.write(Buffer.concat(frames));
  await closed();
});

test.each(["?index=2", "?stream"])(
  "a read with %s ends when it is canceled, and when its channel closes",
  async (query) => {
    const { channel, socket, waiting } = await open();
    for (const id of [1, 2]) channel.send(id, LAST, `GET /v1/kv/x${query}`);
    await waiting(2);
    channel.send(1, CANCEL);
    await waiting(1);
    socket.destroy();
    await waiting(0);
  },
);

test("a blocking read holds only its own bytes of the chunk that it came in", async () => {
  const { socket, requests, waiting } = await open();
  socket.write(
    Buffer.concat([frame(1, LAST, "GET /v1/kv/x?index=2", "b"), frame(0, MORE, "", "v".repeat(60_000))]),
  );
  await waiting(1);
  expect((requests[0]!.body as Buffer).buffer.byteLength).toBe(1);
});

describe("a body that is still arriving", () => {
  const BYTES = 500_000;
  const HEAD = `PUT /v1/kv/large\ncontent-length: ${BYTES}`;

  test("counts toward the node's limit, until its call is canceled or its channel closes", async () => {
    const uploads = new Uploads((bytes) => bytes <= 2 * BYTES);
    const { socket, channel, response } = await open({ uploads });
    for (const id of [1, 2]) channel.send(id, MORE, HEAD, "v".repeat(BYTES - 1));
    await expect.poll(() => uploads.large.bytes, POLLING).toBe(2 * BYTES);
    channel.send(3, MORE, HEAD);
    expect(await response(3)).toMatchObject({
      status: 429,
      body: expect.stringContaining('"outcome":"none"'),
    });
    channel.send(1, CANCEL);
    channel.send(4, LAST, HEAD, "v".repeat(BYTES));
    expect(await response(4)).toMatchObject({ status: 200, body: "true" });
    expect(uploads.large.bytes).toBe(BYTES);
    socket.destroy();
    await expect.poll(() => uploads.large.bytes, POLLING).toBe(0);
  });

  test.each([
    ["has no token", HEAD, 401],
    ["is too large", `PUT /v1/kv/large\nauthorization: Bearer ${TOKEN}\ncontent-length: 1048577`, 413],
  ])("is refused at once, and holds no memory, if its request %s", async (_what, head, status) => {
    const uploads = new Uploads();
    const { channel, response } = await open({ uploads, handlerOptions: { token: TOKEN } });
    channel.send(1, MORE, head);
    expect([(await response(1)).status, uploads.large.bytes]).toEqual([status, 0]);
  });

  test("reaches a program's own route", async () => {
    const fetch = async (request: Request) =>
      new Response(`${(await request.text()).length} at ${request.url}`);
    const { channel, response } = await open({ handlerOptions: { fetch } });
    channel.send(1, LAST, `POST /v1/own\ncontent-length: ${BYTES}`, "v".repeat(BYTES));
    expect((await response(1)).body).toBe(`${BYTES} at http://node/v1/own`);
  });
});

describe("a node's memory is bounded", { tags: "long" }, () => {
  const gets = (count: number, from = 1) =>
    Buffer.concat(Array.from({ length: count }, (_, at) => frame(from + at, LAST, "GET /v1/kv/x")));

  test("for a client that reads none of its short responses", async () => {
    let served = 0;
    const { socket, responses } = await openWith(async () => respond(String(++served).padEnd(2_000)));
    socket.pause().write(gets(60_000));
    for (let before = -1; served > before; await sleep(300)) before = served;
    expect(served).toBeLessThan(15_000);
    socket.resume();
    await expect.poll(() => responses.size, POLLING).toBe(60_000);
  });

  test("for a client that confirms none of its longer responses, which is then disconnected", async () => {
    const unread = new UnreadAnswers({ maxBytes: 4 << 20, shortTimeoutMs: 100 });
    const admit = vi.spyOn(unread, "admit");
    const { socket, closed } = await openWith(async () => respond("v".repeat(10_000)), { unread });
    socket.removeAllListeners("data").resume().write(gets(2_000));
    await closed();
    const admitted = admit.mock.results.filter(({ value }) => value.status === 200);
    expect([admit.mock.calls.length, admitted.length < 500]).toEqual([2_000, true]);
  });

  test.each(["POST /v1/kv", "PUT /v1/txn"])(
    "for unread results of %s: later calls are refused before they run, and no result is",
    async (line) => {
      const unread = new UnreadAnswers();
      const admit = vi.spyOn(unread, "admit");
      const result = "v".repeat(60_000);
      const handler = vi.fn(async () =>
        nodeHttpHost.respond(result, { status: 200, headers: { "raft-outcome": "applied" } }),
      );
      const { socket } = await openWith(handler, { unread });
      socket.removeAllListeners("data").resume();
      for (let sent = 0; sent < 1_500;) {
        socket.write(Buffer.concat(Array.from({ length: 100 }, () => frame(++sent, LAST, line))));
        await expect.poll(() => admit.mock.calls.length, POLLING).toBe(sent);
      }
      expect(handler.mock.calls.length).toBeLessThan(1_300);
      expect(admit.mock.results.filter(({ value }) => value.status === 200)).toHaveLength(
        handler.mock.calls.length,
      );
    },
  );

  test("for streamed results of writing transactions, until their calls end", async () => {
    const unread = new UnreadAnswers();
    const admit = vi.spyOn(unread, "admit");
    const { socket, set } = await open({ unread });
    set("x", "v".repeat(300_000));
    socket.removeAllListeners("data").resume();
    const body = JSON.stringify([{ KV: { Verb: "set", Key: "y" } }, { KV: { Verb: "get", Key: "x" } }]);
    const statusOf = async (id: number) => {
      socket.write(frame(id, LAST, "PUT /v1/txn", body));
      await expect.poll(() => admit.mock.calls.length, POLLING).toBe(id);
      return admit.mock.results.at(-1)!.value.status;
    };
    let id = 0;
    while ((await statusOf(++id)) === 200) expect(id).toBeLessThan(130);
    socket.write(Buffer.concat([frame(1, CANCEL), frame(2, CANCEL)]));
    expect([id > 50, await statusOf(id + 1)]).toEqual([true, 200]);
  });

  test("for streams that end before their client has confirmed their line", async () => {
    const unread = new UnreadAnswers();
    const admit = vi.spyOn(unread, "admit");
    const { socket, set, waiting, ask } = await open({ unread, maxWaits: 1_000 });
    set("x", "v".repeat(2_000));
    socket.removeAllListeners("data").resume();
    for (let sent = 0; sent < 5_500;) {
      const streams = Array.from({ length: 500 }, () => frame(++sent, LAST, "GET /v1/kv/x?stream&wait=1ms"));
      socket.write(Buffer.concat(streams));
      await expect.poll(() => admit.mock.calls.length, POLLING).toBe(sent);
      await waiting(0);
    }
    expect(admit.mock.results.filter(({ value }) => value.status === 200).length).toBeLessThan(4_700);
    socket.destroy();
    await expect.poll(() => ask("x?stream").status(), POLLING).toBe(200);
  });

  test("for floods on many channels, and a channel with few calls is still served", async () => {
    let held = 0;
    const { server, channel, response } = await openWith(async ({ method }) => {
      if (method === "GET") return respond("");
      held++;
      return await new Promise(() => undefined);
    });
    const head = `PUT /v1/kv/${"k".repeat(16_000)}`;
    const flood = Buffer.concat(Array.from({ length: 2_000 }, (_, at) => frame(at + 1, LAST, head)));
    const floods = await Promise.all(Array.from({ length: 8 }, () => rawChannel(server.port)));
    for (const { socket } of floods) socket.write(flood);
    const refused = () => floods.reduce((sum, { responses }) => sum + responses.size, 0);
    await expect.poll(() => held + refused(), POLLING).toBe(16_000);
    expect(held).toBeLessThan(8_000);
    channel.send(1, LAST, "GET /v1/kv/x");
    expect((await response(1)).status).toBe(200);
  });

  test("for a burst of reads of large values, which wait instead of being refused", async () => {
    const { socket, set, response, responses } = await open();
    set("x", "v".repeat(500_000));
    socket.write(Buffer.concat([gets(130), frame(129, CANCEL), frame(131, LAST, "GET /v1/kv/absent")]));
    await response(130);
    expect([...responses.keys()].indexOf(131)).toBeLessThan(100);
    expect([...responses.values()].filter(({ status }) => status === 200)).toHaveLength(129);
  });

  test("for a flood of calls that are canceled at once, and the node's other work goes on", async () => {
    let [running, inTurn, mostInTurn] = [0, 0, 0];
    const { socket, response } = await openWith(() => {
      running++;
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      mostInTurn = Math.max(mostInTurn, inTurn);
      return new Promise(() => undefined);
    });
    const calls = Array.from({ length: 80_000 }, (_, at) => [
      frame(at + 1, LAST, "GET /v1/kv/x"),
      frame(at + 1, CANCEL),
    ]);
    socket.write(Buffer.concat([...calls.flat(), gets(1, 80_001)]));
    expect((await response(80_001)).status).toBe(429);
    expect(running).toBeLessThan(65_536);
    expect(mostInTurn).toBeLessThan(5_000);
  });
});

test("a channel that is full of blocking reads still takes renewals, up to a limit", {
  tags: "long",
}, async () => {
  const { socket, response } = await openWith(({ method }) =>
    method === "PUT" ? Promise.resolve(respond("renewed")) : new Promise(() => undefined),
  );
  const reads = (first: number, count: number, header = ""): Buffer[] =>
    Array.from({ length: count }, (_, at) =>
      frame(first + at, LAST, `GET /v1/kv/${"k".repeat(15_000)}?index=2${header}`),
    );
  const urgent = "\npriority: u=0";
  socket.write(Buffer.concat([...reads(1, 2_200), frame(2_201, LAST, `PUT /v1/session/renew/s${urgent}`)]));
  expect([(await response(2_200)).status, (await response(2_201)).status]).toEqual([429, 200]);
  socket.write(Buffer.concat(reads(2_202, 200, urgent)));
  expect((await response(2_401)).status).toBe(429);
});

test("a channel remembers only so many marks that get no receipt", { tags: "long" }, async () => {
  let marks = 0;
  const socket = new Duplex({
    read: () => undefined,
    write(bytes: Buffer, _encoding, done) {
      marks += bytes.filter((byte) => byte === ".".charCodeAt(0)).length;
      done();
    },
  });
  const self = () => socket;
  const unanswered = Object.assign(socket, { setNoDelay: self, setTimeout: self }) as Duplex as Socket;
  const channel = new Channel(unanswered, Buffer.alloc(0), () => undefined);
  for (let at = 0; at < 6_000; at++) channel.send(1, LAST, "h".repeat(6_000), "", 0);
  await sleep(0);
  expect(marks).toBe(4_096);
});

test("a closing server answers its channels' open calls, and then closes them", async () => {
  const answer = Promise.withResolvers<Response>();
  const handler = vi.fn(() => answer.promise);
  const { server, channel, response, closed } = await openWith(handler);
  channel.send(1, LAST, "GET /v1/kv/x");
  await expect.poll(() => handler.mock.calls.length, POLLING).toBe(1);
  const closing = server.close(150);
  answer.resolve(respond("late"));
  expect((await response(1)).body).toBe("late");
  await Promise.all([closing, closed()]);
});
