import { expect, test } from "vitest";
import { RpcWindow } from "../../../shared/peers/rpc-window.ts";
import { MAX_PIPELINED_RPCS } from "../../../shared/replica/ports.ts";

const NEVER = Number.POSITIVE_INFINITY;

function begin(window: RpcWindow, startedAt: number, { bytes = 0, isOrdered = true } = {}) {
  const rpc = { queue: "entries", startedAt, bytes } as const;
  window.begin(rpc, isOrdered);
  return rpc;
}

function measured(roundTripMs: number): RpcWindow {
  const window = new RpcWindow();
  window.end(begin(window, 0), true, roundTripMs);
  return window;
}

test("RPCs to a distant peer are pipelined at intervals of an eighth of the round trip", () => {
  const window = measured(80);
  begin(window, 100);
  expect(window.opensAt("entries")).toBe(110);
  expect(window.opensAt("control")).toBeLessThan(100);
});

test.each([
  ["a low-latency peer", measured(3), {}],
  ["a peer that has not answered yet", new RpcWindow(), {}],
  ["an unordered transport", measured(80), { isOrdered: false }],
  ["more than the largest value in flight", measured(80), { bytes: 1_400_000 }],
])("RPCs are sent one at a time, without pipelining, with %s", (_what, window, rpc) => {
  begin(window, 100, rpc);
  expect(window.opensAt("entries")).toBe(NEVER);
});

test("entries are pipelined behind the largest value, but other messages are not", () => {
  const window = measured(80);
  begin(window, 100, { bytes: 1 << 20 });
  window.begin({ queue: "control", startedAt: 100, bytes: 300_000 }, true);
  expect([window.opensAt("entries"), window.opensAt("control")]).toEqual([110, NEVER]);
});

test("a full pipeline allows another RPC as soon as one in-flight RPC completes", () => {
  const window = measured(80);
  const rpcs = Array.from({ length: MAX_PIPELINED_RPCS }, (_, at) => begin(window, 100 + 10 * at));
  expect(window.opensAt("entries")).toBe(NEVER);
  window.end(rpcs[0]!, true, 300);
  expect(window.opensAt("entries")).toBeLessThan(300);
});

test("after a failure, RPCs are sent one at a time until one succeeds", () => {
  const window = measured(80);
  window.end(begin(window, 100), false, 200);
  const next = begin(window, 200);
  expect(window.opensAt("entries")).toBe(NEVER);
  window.end(next, true, 280);
  begin(window, 300);
  expect(window.opensAt("entries")).toBe(310);
});

test("a peer is classed as distant, which enables pipelining, after two seconds of slow RPCs but not after one slow RPC", () => {
  const window = measured(1);
  const opensAfter = (at: number) => {
    window.end(begin(window, at), true, at + 80);
    const rpc = begin(window, at + 80);
    const opensAt = window.opensAt("entries");
    window.end(rpc, true, at + 160);
    return opensAt;
  };
  expect([100, 1000, 2100].map(opensAfter)).toEqual([NEVER, NEVER, 2190]);
});
