import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { connect, watch } from "../../../../exports/client.ts";
import { DIGEST_HEADER, SOCKET_HEADER, TYPED_VALUE_TYPE } from "../../../../shared/protocol/object-calls.ts";
import type { till } from "../../../support/remote-object.ts";

const handle = () => connect<typeof till>({ nodes: ["http://127.0.0.1:1/g/a"] });
const headers = { "content-type": TYPED_VALUE_TYPE, [DIGEST_HEADER]: "d", [SOCKET_HEADER]: "1" };
let sockets: ScriptedSocket[];

class ScriptedSocket extends EventTarget {
  readonly send = vi.fn(() => this.receive("pong"));
  readonly close = vi.fn();

  constructor() {
    super();
    sockets.push(this);
    queueMicrotask(() => this.receive('{"result":0}'));
  }

  receive(data: string): void {
    this.dispatchEvent(new MessageEvent("message", { data }));
  }
}

beforeEach(() => {
  sockets = [];
  vi.useFakeTimers();
  vi.stubGlobal("WebSocket", ScriptedSocket);
  vi.stubGlobal(
    "fetch",
    vi.fn(async () => new Response('{"result":0}', { headers })),
  );
});

afterEach(() => void vi.useRealTimers().unstubAllGlobals());

test("awaiting or printing the client-side proxy of a `defineObject` state machine sends no request", async () => {
  expect(`${await Promise.resolve(handle())}${JSON.stringify(handle())}`).toBe("[object ObjectHandle]{}");
  expect(fetch).not.toHaveBeenCalled();
});

test("a watch pings its WebSocket, and reconnects after 15 minutes or when a pong is missing", async () => {
  const counts = watch(handle(), "count");
  await counts.next();
  const next = counts.next();
  await vi.advanceTimersByTimeAsync(899_000);
  expect(sockets.map(({ send }) => send.mock.calls.length)).toEqual([30]);
  await vi.advanceTimersByTimeAsync(2_000);
  sockets[1]!.send.mockImplementation(() => undefined);
  await vi.advanceTimersByTimeAsync(61_000);
  for (const count of [1, 2]) sockets[2]!.receive(`{"result":${count}}`);
  expect((await next).value).toBe(2);
  await counts.return();
  expect(sockets.map(({ close }) => close.mock.calls)).toEqual([[[1000]], [[1000]], [[1000]]]);
  expect(vi.getTimerCount()).toBe(0);
});

test.each([429, 503])(
  "after status %i, a watch retries with pauses of up to a minute until it is aborted",
  async (status) => {
    vi.stubGlobal("fetch", async () => new Response("", { status }));
    const stop = new AbortController();
    const times: number[] = [];
    const next = watch(handle(), "count", {
      signal: stop.signal,
      onRetry: () => times.push(Date.now()),
    }).next();
    await vi.advanceTimersByTimeAsync(600_000);
    const longest = Math.max(...times.slice(1).map((time, at) => time - times[at]!));
    expect(longest).toBeGreaterThanOrEqual(30_000);
    expect(longest).toBeLessThanOrEqual(60_000);
    stop.abort("enough");
    await expect(next).rejects.toBe("enough");
  },
);

test("a polling watch is limited to ten requests a second, even if every response has a new result", async () => {
  let polls = 0;
  const fetch = async () => new Response(`{"result":${++polls}}`, { headers });
  const follow = async () => {
    for await (const count of watch(connect<typeof till>({ nodes: ["http://127.0.0.1:1"], fetch }), "count"))
      if (count === 20) break;
  };
  const followed = follow();
  await vi.advanceTimersByTimeAsync(950);
  expect(polls).toBe(11);
  await vi.advanceTimersByTimeAsync(1_000);
  await followed;
});
