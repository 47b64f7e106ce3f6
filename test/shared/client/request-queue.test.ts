import { expect, test, vi } from "vitest";
import { createCaller } from "../../../shared/client/caller.ts";
import { Deadline } from "../../../shared/client/deadline.ts";
import { renewSession } from "../../../shared/client/session/session.ts";
import type { ClientTransport } from "../../../shared/client/transport/exchange.ts";
import type { ClientCall } from "../../../shared/client/transport/perform.ts";
import { perform } from "../../../shared/client/transport/perform.ts";
import { A, B, useVirtualTimeInEachTest } from "./support.ts";

useVirtualTimeInEachTest();

const NEVER = 1e9;
const WRITE: ClientCall<number> = {
  message: { method: "PUT", target: "/write" },
  safety: "write",
  ask: "leader",
  read: () => ({ value: performance.now() }),
};

/** A client whose leader is A. Its calls resolve with the time of their response, or with their error. */
function client(latencyMs: (url: string, target: string) => number, nodes = [A], timeoutMs = 10_000) {
  const seen = { inFlight: 0, peak: 0, sent: 0 };
  const reply = { status: 200, headers: new Headers(), body: new TextEncoder().encode('[{"ID":"s"}]') };
  const transport: ClientTransport = async (url, { target }, deadline, onProgress) => {
    seen.sent++;
    seen.peak = Math.max(seen.peak, ++seen.inFlight);
    await new Deadline(latencyMs(url, target), deadline).whenOver();
    seen.inFlight--;
    if (deadline.reason !== null) return undefined;
    onProgress(reply);
    return { type: "reply", reply };
  };
  const caller = createCaller({ nodes, timeoutMs }, transport);
  caller.nodes.recordLeader(caller.nodes.all[0]!, 0);
  const burst = (count: number, call = WRITE, signal?: AbortSignal) =>
    Promise.all(Array.from({ length: count }, () => perform(caller, call, signal).catch((error) => error)));
  return { caller, seen, burst };
}

async function finish<Result>(result: Promise<Result>): Promise<Result> {
  await vi.advanceTimersByTimeAsync(20_000);
  return await result;
}

test("a burst at a nearby node has 128 requests in flight, and completes in order", async () => {
  const { seen, burst } = client(() => 2);
  const times = await finish(burst(500));
  expect(times).toEqual(times.map((_, at) => 2 + 2 * Math.floor(at / 128)));
  expect(seen.peak).toBe(128);
});

test("the limit grows over a link with a round trip of 200 ms", { tags: "long" }, async () => {
  const { burst } = client(() => 200, [A], 2_000);
  expect(Math.max(...(await finish(burst(4_000))))).toBeLessThanOrEqual(1_200);
});

test.each([
  { count: 500, timeoutMs: 500 },
  { count: 1_500, timeoutMs: 1_000 },
])(
  "$count distant calls complete within a timeout of $timeoutMs ms",
  { tags: "long" },
  async ({ count, timeoutMs }) => {
    const { burst } = client(() => 200, [A], timeoutMs);
    expect(Math.max(...(await finish(burst(count))))).toBeLessThan(timeoutMs);
  },
);

test("the limit does not jump when a burst at an overloaded node runs out of time", {
  tags: "long",
}, async () => {
  const { seen, burst } = client(() => (performance.now() === 0 ? 500 : seen.sent % 500 === 0 ? 900 : 1_100));
  await finish(burst(3_000));
  expect(seen.peak).toBeLessThan(150);
});

test("an earlier fast response, as to a stale read, does not throttle a slow burst", async () => {
  const { seen, burst } = client(() => (performance.now() === 0 ? 1 : 200));
  await finish(burst(1).then(() => burst(500)));
  expect(seen.peak).toBeGreaterThan(128);
});

test("the limit stops growing at a saturated node", { tags: "long" }, async () => {
  let freeAt = 100;
  const { seen, burst } = client(() => ++freeAt - performance.now());
  expect(Math.max(...(await finish(burst(3_000))))).toBe(3_100);
  expect(seen.peak).toBeLessThan(500);
});

test("the limit does not grow while the client's own event loop is busy", async () => {
  // This `performance` is the fake one, which ends with the test.
  Object.assign(performance, { eventLoopUtilization: () => ({ active: performance.now() }) });
  const { seen, burst } = client(() => 200);
  await finish(burst(500));
  expect(seen.peak).toBe(128);
});

test("renewals, reads and blocking reads do not wait behind writes", async () => {
  const { caller, burst } = client((_, target) => (target.startsWith("/write") ? 1_000 : 1));
  const read = { ...WRITE, safety: "read", message: { method: "GET", target: "/read" } } as const;
  void burst(200);
  const renewed = renewSession(caller, "s", new AbortController().signal).then(() => performance.now());
  const times = await finish(Promise.all([renewed, burst(200, { ...read, holdMs: 5 }), burst(1, read)]));
  expect(new Set(times.flat())).toEqual(new Set([1]));
});

test("calls with a short timeout go to the front", async () => {
  const { caller, burst } = client(() => 10);
  void burst(400);
  const short = [25, 25, 26].map((timeoutMs) => perform({ ...caller, timeoutMs }, WRITE).catch(String));
  expect(await finish(Promise.all(short))).toEqual([20, 20, 20]);
});

test("queued calls leave a frozen node, although the writes in flight must stay", async () => {
  const { caller, burst } = client((url) => (url === A ? NEVER : 1), [A, B]);
  for (const node of caller.nodes.all) node.plainUntil = NEVER;
  const results = await finish(burst(300));
  expect(Math.max(...results.slice(128))).toBeLessThan(1_000);
});

test("a write that times out or is aborted in the queue is never sent, and takes no slot", async () => {
  const { caller, seen, burst } = client(() => 1_000);
  void burst(128);
  const stop = new AbortController();
  const ended = Promise.all([
    perform({ ...caller, timeoutMs: 500 }, WRITE).catch((error) => error),
    burst(1, WRITE, stop.signal),
  ]);
  setTimeout(() => stop.abort("stopped"), 100);
  expect(await finish(ended)).toMatchObject([
    { code: "timeout", outcome: "none", message: expect.stringContaining("too many calls in flight") },
    ["stopped"],
  ]);
  expect(seen.sent).toBe(128);
  expect(new Set(await finish(burst(128))).size).toBe(1);
});
