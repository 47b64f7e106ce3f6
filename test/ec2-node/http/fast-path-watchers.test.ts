import { getEventListeners } from "node:events";
import type { Socket } from "node:net";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { FastPathRequest } from "../../../ec2-node/http/fast-path-request.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { ListenOptions } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";
import { createHandler } from "../../../shared/http/handler.ts";
import type { HandlerOptions } from "../../../shared/http/handler-options.ts";
import type { HttpRequest } from "../../../shared/http/request.ts";
import { SoloNode } from "../../shared/http/kv/support.ts";
import { put as putOperation } from "../../shared/store/support.ts";
import { acceptedSockets } from "../../support/process/accepted-sockets.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

/** Blocking reads, lists and transactions behave in the fast path as they do in node:http. */

const get = (target: string) => `GET /v1/kv/${target} HTTP/1.1\r\nhost: n\r\n\r\n`;
const put = (path: string, body: string) =>
  `PUT ${path} HTTP/1.1\r\nhost: n\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
const WATCH = get("x?index=2&wait=5m");
const LAST_CHUNK = /\r\n0\r\n\r\n$/;

const statuses = (text: string) => Array.from(text.matchAll(/HTTP\/1\.1 (\d+)/g), ([, code]) => Number(code));

/** A node with room for two watchers, whose key `x` has the index 2. */
async function serve(options: Partial<ListenOptions>, handlerOptions: HandlerOptions = {}) {
  const solo = new SoloNode({}, 2);
  solo.bench.command("SET x=1");
  const answer = createHandler(solo.api, solo.bench.store, { ...handlerOptions, host: nodeHttpHost });
  const requests: HttpRequest[] = [];
  const handler = (request: HttpRequest) => {
    requests.push(request);
    return answer(request);
  };
  const server = await listen({ host: "127.0.0.1", port: 0, handler, ...options });
  onTestFinished(() => server.close(0));
  const ask = (text: string) => {
    const client = new RawClient(server.port);
    onTestFinished(() => void client.socket.destroy());
    client.send(text);
    return client;
  };
  const waiting = (count: number) => expect.poll(() => solo.waits.count, POLLING).toBe(count);
  return { solo, server, requests, ask, waiting };
}

const HANG_UPS = [
  ["closes", (socket: Socket) => socket.destroy()],
  ["resets", (socket: Socket) => socket.resetAndDestroy()],
  ["half-closes", (socket: Socket) => socket.end()],
] as const;

describe.each([
  ["the fast path", true],
  ["node:http", false],
])("blocking reads served by %s", (_name, hasFastPath) => {
  describe.each(HANG_UPS)("a client that %s its connection during a blocking read", (_how, hangUp) => {
    test.each([
      ["with nothing pipelined", ""],
      ["with a request pipelined behind it", get("x")],
      [
        "with an incomplete write pipelined behind it",
        put("/v1/kv/y", "v".repeat(700_000)).slice(0, 128_000),
      ],
      ["with large writes pipelined behind it", put("/v1/kv/y", "v".repeat(700_000)).repeat(2)],
    ])("a blocking read (%s) stops waiting when its client disconnects", async (_what, behind) => {
      const { ask, waiting, requests } = await serve({ hasFastPath });
      const client = ask(WATCH);
      await waiting(1);
      expect(requests[0] instanceof FastPathRequest).toBe(hasFastPath);
      await new Promise((resolve) => client.socket.write(behind, resolve));
      hangUp(client.socket);
      await waiting(0);
      expect(await client.end()).toBe("");
    });
  });

  test("a blocking read whose client has already disconnected does not count toward the watcher limit", async () => {
    const { solo, ask, requests } = await serve({ hasFastPath });
    const read = Promise.withResolvers<void>();
    solo.beforeRead = () => read.promise;
    const client = ask(WATCH);
    client.socket.end();
    await client.end();
    await expect.poll(() => requests[0]?.signal?.aborted, POLLING).toBe(true);
    read.resolve();
    await new Promise(setImmediate);
    expect(solo.waits.counters.started).toBe(0);
  });

  test("a blocking read beyond the watcher limit is rejected, and its connection stays open", async () => {
    const { solo, ask, waiting } = await serve({ hasFastPath });
    ask(WATCH);
    ask(WATCH);
    await waiting(2);
    const third = ask(WATCH);
    expect(await third.receive(/\}$/)).toMatch(/^HTTP\/1\.1 429 .*retry-after: 1/s);
    solo.bench.command("SET x=2");
    third.send(WATCH);
    await third.receive(/"ModifyIndex":3/);
  });

  test("a blocking read counts toward the connection limit until its client disconnects", async () => {
    const { ask, waiting } = await serve({ hasFastPath, maxConnections: 1 });
    const first = ask(WATCH);
    await waiting(1);
    expect(await ask(WATCH).end()).toMatch(/^HTTP\/1\.1 503 .*too-many-connections/s);
    first.socket.destroy();
    await expect.poll(async () => statuses(await ask(get("x")).receive(/[}\]]$/)), POLLING).toEqual([200]);
  });

  test("the idle timeout does not end a blocking read", async () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    onTestFinished(() => void vi.useRealTimers());
    const { solo, ask, waiting } = await serve({ hasFastPath });
    const client = ask(WATCH);
    await waiting(1);
    vi.advanceTimersByTime(600_000);
    solo.pass(300_000);
    expect(await client.receive(/\]$/)).toMatch(/connection: keep-alive/i);
  });

  test("a closing server answers blocking reads that complete in time, and drops the rest", async () => {
    const { solo, server, ask, waiting } = await serve({ hasFastPath });
    const [answered, dropped] = [ask(WATCH), ask(get("y?index=2"))];
    await waiting(2);
    const closed = server.close(100);
    solo.bench.command("SET x=2");
    expect(await answered.end()).toMatch(/connection: close.*"ModifyIndex":3/is);
    expect(await dropped.end()).toBe("");
    await closed;
    await waiting(0);
  });

  test.each([true, false])(
    "requests pipelined behind a blocking read execute immediately (sent together: %s)",
    async (isOne) => {
      const { solo, ask, waiting } = await serve({ hasFastPath });
      const behind = put("/v1/kv/x", "2") + get("absent");
      const client = ask(isOne ? WATCH + behind : WATCH);
      if (!isOne) {
        await waiting(1);
        client.send(behind);
      }
      const received = await client.receive(/key-not-found/);
      expect(statuses(received)).toEqual([200, 200, 404]);
      expect(received).toMatch(/"ModifyIndex":3.*\r\n\r\ntrue/s);
      expect(solo.log).toHaveLength(1);
    },
  );

  test("a request pipelined behind a blocking read does not extend its timeout", async () => {
    const { solo, ask, waiting, requests } = await serve({ hasFastPath });
    const client = ask(WATCH);
    await waiting(1);
    solo.pass(299_999);
    client.send(get("absent"));
    await expect.poll(() => requests.length, POLLING).toBe(2);
    solo.pass(1);
    expect(statuses(await client.receive(/key-not-found/))).toEqual([200, 404]);
  });

  test("invalid bytes sent after a blocking read close the connection once the read is answered", async () => {
    const { solo, ask, waiting } = await serve({ hasFastPath });
    const client = ask(`${WATCH}\u0001`);
    await waiting(1);
    solo.bench.command("SET x=2");
    expect(statuses(await client.end())).toEqual([200]);
  });

  test("a blocking read returns no value if its token is revoked while it waits", async () => {
    const [first, second] = ["a".repeat(32), "b".repeat(32)];
    let tokens = `app ${first} read:x\n`;
    const { solo, ask, waiting } = await serve({ hasFastPath }, { token: () => tokens });
    const client = ask(WATCH.replace("host:", `x-consul-token: ${first}\r\nhost:`));
    await waiting(1);
    tokens = `app ${second} read:x\n`;
    await expect
      .poll(async () => statuses(await ask(get(`x?token=${second}`)).receive(/[}\]]$/)), POLLING)
      .toEqual([200]);
    solo.bench.command("SET x=2");
    expect(statuses(await client.receive(/[}\]]$/))).toEqual([401]);
  });

  test("a blocking read of a long list is sent chunked, and the connection stays usable", async () => {
    const { solo, ask, waiting } = await serve({ hasFastPath });
    const client = ask(get("a/?index=2&recurse="));
    await waiting(1);
    solo.bench.operations([1, 2, 3].map((at) => putOperation(`a/${at}`, "v".repeat(100_000))));
    expect(await client.receive(LAST_CHUNK)).toMatch(/transfer-encoding: chunked.*"a\/3"/is);
    client.send(get("absent"));
    expect(statuses(await client.receive(/key-not-found/))).toEqual([200, 404]);
  });
});

test.each([
  "x?index=2&wait=60000ms",
  "x?consistent=&dc=dc1&index=2",
  "x?index=2&raw&stale",
  "x?index=2&recurse=1&wait=10.0s",
  "?index=2&keys=&separator=%2F",
  "absent?index=1",
  "x?index=2&wait=soon",
  "x?index=2&index=2",
  "x?index=&wait=",
  "x?index=2&keys&separator=%ff",
])("the response to %s is the same from the HTTP fast path and from node:http", async (target) => {
  const answer = async (hasFastPath: boolean) => {
    const { solo, ask, requests } = await serve({ hasFastPath });
    const client = ask(get(target));
    await expect.poll(() => solo.waits.count > 0 || client.received !== "", POLLING).toBe(true);
    expect(requests[0] instanceof FastPathRequest).toBe(hasFastPath);
    solo.bench.command("SET x=2");
    solo.pass(600_000);
    const [head = "", body] = (await client.receive(/\r\n\r\n./)).split("\r\n\r\n");
    const lines = head.toLowerCase().split("\r\n");
    return { head: lines.filter((line) => !line.startsWith("date:")).sort(), body };
  };
  expect(await answer(true)).toEqual(await answer(false));
});

test("repeated blocking reads keep a connection in the fast path and leak no listener", async () => {
  const unread = new UnreadAnswers();
  const admit = vi.spyOn(unread, "admit");
  const { solo, ask, waiting, requests } = await serve({ hasFastPath: true, unread });
  const client = ask("");
  const counts = new Set<number>();
  for (let index = 2; index < 20; index++) {
    client.send(get(`x?index=${index}`));
    await waiting(1);
    solo.bench.command(`SET x=${index}`);
    await client.receive(new RegExp(`"ModifyIndex":${index + 1}`));
    const socket = admit.mock.lastCall![1] as Socket;
    counts.add(socket.eventNames().flatMap((name) => socket.listeners(name)).length);
    expect(getEventListeners(requests.at(-1)!.signal!, "abort")).toEqual([]);
  }
  expect(counts.size).toBe(1);
  expect(requests.every((request) => request instanceof FastPathRequest)).toBe(true);
});

describe("a transaction's long answer", () => {
  const TRANSACTION = put("/v1/txn", "[]");

  /** Starts a server whose responses begin when `ready` resolves, and never end. */
  async function endless(ready?: Promise<void>) {
    const cancel = vi.fn();
    const pull = vi.fn((controller: ReadableStreamDefaultController) =>
      controller.enqueue(new Uint8Array(1 << 20)),
    );
    const handler = vi.fn(async (_request: HttpRequest) => {
      await ready;
      const body = new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
      return nodeHttpHost.respond(body, { status: 200, headers: { "raft-outcome": "applied" } });
    });
    const unread = new UnreadAnswers({ timeoutMs: 200 });
    const { ask } = await serve({ hasFastPath: true, handler, unread });
    const client = ask(TRANSACTION);
    client.socket.pause();
    await expect.poll(() => handler.mock.calls[0]?.[0], POLLING).toBeInstanceOf(FastPathRequest);
    return { client, handler, pull, cancel };
  }

  test("a transaction's long response is generated only as the client reads it, and the transaction runs once", {
    tags: "long",
  }, async () => {
    const { handler, pull, cancel } = await endless();
    await expect.poll(() => cancel.mock.calls.length, POLLING).toBe(1);
    expect(pull.mock.calls.length).toBeLessThan(32);
    expect(handler).toHaveBeenCalledOnce();
  });

  test.each(HANG_UPS)(
    "a transaction's long response is cancelled if the client %s the connection first",
    async (_how, hangUp) => {
      const ready = Promise.withResolvers<void>();
      const { client, cancel } = await endless(ready.promise);
      hangUp(client.socket.resume());
      await new Promise(setImmediate);
      ready.resolve();
      await expect.poll(() => cancel.mock.calls.length, POLLING).toBe(1);
      await client.end();
    },
  );
});

test("the idle timeout closes a watcher's connection whose graceful close is stuck", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const { server, ask, waiting } = await serve({ hasFastPath: true });
  const accepted = acceptedSockets(server.port);
  const client = ask(WATCH);
  await waiting(1);
  const socket = accepted[0]!;
  const stuck = vi.spyOn(socket, "end").mockReturnValue(socket);
  client.socket.end();
  await expect.poll(() => stuck.mock.calls.length, POLLING).toBe(1);
  expect(socket.destroyed).toBe(false);
  vi.advanceTimersByTime(600_000);
  expect(socket.destroyed).toBe(true);
});

test("responding to 500 blocking reads at once yields to the event loop without using a timer", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const solo = new SoloNode({}, 500);
  solo.bench.command("SET x=1");
  const handler = createHandler(solo.api, solo.bench.store, { host: nodeHttpHost });
  const replies = Array.from({ length: 500 }, () => handler(new Request("http://n/v1/kv/x?index=2")));
  while (solo.waits.count < 500) await new Promise(setImmediate);
  let answered = 0;
  for (const reply of replies) void reply.then(() => answered++);
  solo.bench.command("SET x=2");
  await new Promise(setImmediate);
  expect(answered).toBeLessThan(500);
  await Promise.all(replies);
});
