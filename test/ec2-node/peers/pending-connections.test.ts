import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { createServer as createTcpServer } from "node:net";
import { setImmediate } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import {
  FIRST_RESPONSE_WITHIN_MS,
  PendingConnections,
  replyMs,
} from "../../../ec2-node/peers/pending-connections.ts";

const TIMEOUT_MS = 500;

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

function addSpare(pending: PendingConnections, isAccepted: boolean): number {
  Object.assign(pending.add(TIMEOUT_MS), { isAccepted, isSpare: true });
  return Math.max(0, pending.opensAt(TIMEOUT_MS) - performance.now());
}

test("after a timeout the pause is constant, unless a response was late in the last minute", () => {
  const pending = new PendingConnections();
  const late = Object.assign(pending.add(TIMEOUT_MS), { isAccepted: true, isSpare: true });
  pending.recordTimeout();
  expect(addSpare(pending, true)).toBe(500);
  vi.advanceTimersByTime(TIMEOUT_MS);
  pending.remove(late, "answered");
  pending.recordTimeout();
  expect(addSpare(pending, true)).toBe(2000);
  vi.advanceTimersByTime(60_000);
  expect(addSpare(pending, true)).toBe(500);
  pending.remove(pending.add(TIMEOUT_MS), "answered");
  expect(addSpare(pending, true)).toBe(1000);
});

test("the pause is constant after three seconds without any response", () => {
  const pending = new PendingConnections();
  addSpare(pending, true);
  vi.advanceTimersByTime(3000);
  expect([1, 2, 3].map(() => addSpare(pending, true))).toEqual([500, 500, 500]);
});

test("only the oldest connection is kept beyond its time, and only while newer ones are unanswered", () => {
  const pending = new PendingConnections();
  const add = () => Object.assign(pending.add(TIMEOUT_MS), { isAccepted: true });
  const oldest = add();
  expect(pending.headsQueue(oldest)).toBe(false);
  const [second, third] = [add(), add()];
  expect([oldest, second, third].map((one) => pending.headsQueue(one))).toEqual([true, false, false]);
  pending.remove(second, "answered");
  expect(pending.headsQueue(oldest)).toBe(false);
});

test("a connection that is kept through a long partition does not make RPCs wait for a TCP handshake", () => {
  const pending = new PendingConnections();
  addSpare(pending, true);
  vi.advanceTimersByTime(FIRST_RESPONSE_WITHIN_MS);
  pending.add(TIMEOUT_MS);
  expect(pending.opensAt(TIMEOUT_MS)).toBeLessThanOrEqual(performance.now());
});

test("each slow connection doubles the pause before the next, until a newer one is answered", () => {
  const pending = new PendingConnections();
  expect([1, 2, 3, 4].map(() => addSpare(pending, true))).toEqual([1000, 2000, 3000, 3000]);
  pending.remove(pending.add(TIMEOUT_MS), "answered");
  expect(addSpare(pending, true)).toBe(1000);
});

test("connections that are lost in a partition cause no pause", () => {
  const pending = new PendingConnections();
  expect([1, 2, 3].map(() => addSpare(pending, false))).toEqual([0, 0, 0]);
});

test("an RPC that gets its connection at the last moment still has time for the reply", () => {
  expect(replyMs(performance.now() - TIMEOUT_MS + 1, TIMEOUT_MS)).toBe(TIMEOUT_MS / 2);
});

describe.each([
  ["streams", ""],
  ["plain HTTP", "/prefix"],
])("a peer that is slow to serve new connections, with %s", (_, prefix) => {
  /** Returns after an RPC has timed out on a connection that the peer has accepted but not served. */
  async function afterTimeout(peer: "slow" | "silent" = "slow") {
    const exchange = async () => ({ status: 200, body: "{}", peer: null });
    const streams = new PeerStreamsIn({ secret: undefined, exchange, onPeer: () => undefined });
    const server = createServer((req, res) => req.resume().on("end", () => res.end("{}")));
    server.on("upgrade", (_req, socket, head) => streams.take(socket as Socket, head));
    const sockets: Socket[] = [];
    const front = createTcpServer((socket) => sockets.push(socket.on("error", () => undefined)));
    await once(front.listen(0, "127.0.0.1"), "listening");
    const address = `http://127.0.0.1:${(front.address() as AddressInfo).port}${prefix}`;
    const transport = new PeerTransport();
    onTestFinished(() => {
      transport.close();
      front.close();
      for (const socket of sockets) socket.destroy();
    });
    const post = () => transport.post(address, "{}", TIMEOUT_MS).catch((error: unknown) => error);
    const serve = (socket: Socket) => server.emit("connection", socket);
    const timeOut = async () => {
      const rpc = post();
      const [socket] = (await once(front, "connection")) as [Socket];
      await once(socket, "readable");
      await vi.advanceTimersByTimeAsync(TIMEOUT_MS);
      expect(await rpc).toMatchObject({ failure: "timeout" });
      return socket;
    };
    /** Resolves with the outcome that the transport records. */
    const serveLate = async (socket: Socket) => {
      using removed = vi.spyOn(PendingConnections.prototype, "remove");
      serve(socket);
      while (removed.mock.calls.length === 0) await setImmediate();
      return removed.mock.calls[0]![1];
    };
    front.once("connection", serve);
    await post();
    if (peer === "slow") transport.closeIdle(address);
    else {
      const rpc = post();
      // The request gets its socket in the next tick, and times out before any I/O.
      await new Promise((resolve) => process.nextTick(resolve));
      vi.advanceTimersByTime(TIMEOUT_MS);
      expect(await rpc).toMatchObject({ failure: "timeout" });
    }
    return { front, sockets, slow: await timeOut(), post, serve, serveLate, timeOut, transport };
  }

  test("the first RPC succeeds after a proxy has stopped swallowing connections", async () => {
    const { front, post, serve, timeOut } = await afterTimeout("silent");
    for (let lost = 0; lost < 3; lost++) await timeOut();
    front.on("connection", serve);
    expect(await post()).toMatchObject({ status: 200 });
  });

  test("the pace stays constant when a long silence leads to plain HTTP", async () => {
    const { timeOut } = await afterTimeout("silent");
    await vi.advanceTimersByTimeAsync(8000);
    using added = vi.spyOn(PendingConnections.prototype, "add");
    await timeOut();
    expect((added.mock.contexts.at(-1) as PendingConnections).isSilent(TIMEOUT_MS)).toBe(true);
  });

  test("a plain HTTP response ends the silence", async () => {
    const { front, post } = await afterTimeout("silent");
    const proxy = createServer((req, res) => req.resume().on("end", () => res.end("{}")));
    front.on("connection", (socket) => proxy.emit("connection", socket));
    using added = vi.spyOn(PendingConnections.prototype, "add");
    expect(await post()).toMatchObject({ status: 200 });
    await setImmediate();
    expect((added.mock.contexts[0] as PendingConnections).isSilent(TIMEOUT_MS)).toBe(false);
  });

  test("the oldest connection keeps its place in a long queue", async () => {
    const { slow, post, serveLate, timeOut } = await afterTimeout("silent");
    await vi.advanceTimersByTimeAsync(FIRST_RESPONSE_WITHIN_MS / 2);
    await timeOut();
    await vi.advanceTimersByTimeAsync(FIRST_RESPONSE_WITHIN_MS / 2);
    expect(await serveLate(slow)).toBe("answered");
    expect(await post()).toMatchObject({ status: 200 });
  });

  test("late connections are closed once two are idle", async () => {
    const { slow, serveLate, timeOut } = await afterTimeout("silent");
    const [second, third] = [await timeOut(), await timeOut()];
    const closed = once(third, "close");
    for (const socket of [slow, second, third]) await serveLate(socket);
    await closed;
    expect([slow.destroyed, second.destroyed]).toEqual([false, false]);
  });

  test("later RPCs share the slow connection, and open no other", async () => {
    const { sockets, slow, post, serve } = await afterTimeout();
    const rpc = post();
    serve(slow);
    expect([await rpc, await post()]).toMatchObject([{ status: 200 }, { status: 200 }]);
    expect(sockets).toHaveLength(2);
  });

  test("a lost connection is replaced after the pause", async () => {
    const { front, post, serve } = await afterTimeout();
    front.on("connection", serve);
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS / 2);
    const rpc = post();
    await vi.advanceTimersByTimeAsync(TIMEOUT_MS / 2);
    expect(await rpc).toMatchObject({ status: 200 });
  });

  test("a waiting RPC fails at once if the peer dies", async () => {
    const { front, slow, post } = await afterTimeout();
    const rpc = post();
    front.close();
    slow.destroy();
    expect(await rpc).toMatchObject({ failure: "refused" });
  });

  test("a waiting RPC fails at once if the transport is closed", async () => {
    const { post, transport } = await afterTimeout();
    const rpc = post();
    transport.close();
    expect(await rpc).toMatchObject({ failure: "broken" });
  });
});
