import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Transport } from "../../../shared/replica/ports.ts";
import { LEADER_RECHECK_MS } from "../../../worker/config/defaults.ts";
import { durableObjectHost } from "../../../worker/durable-object/host.ts";
import { NodeChoice } from "../../../worker/front/node-choice.ts";

const HOUR = 3_600_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Makes the wall clock jump by `byMs`. Pending timeouts keep their delays. */
const step = (byMs: number) => vi.setSystemTime(Date.now() + byMs);

function host(nextTurn = (task: () => void): void => void setTimeout(task, 0)) {
  const space = () => ({ used: 0, quota: 1, free: 1 });
  return durableObjectHost({} as Transport, () => {}, space, { next: 1, record() {} }, nextTurn);
}

it("while no timer is set, the monotonic clock follows the wall clock forward and never goes back", () => {
  const { clock } = host();
  const start = clock.now();
  const times = [10, -600, 5, -100, HOUR].map((byMs) => {
    step(byMs);
    return clock.now() - start;
  });
  expect(times).toEqual([10, 10, 15, 15, HOUR + 15]);
  expect(clock.wallTime()).toBe(Date.now());
});

it.each([60, 400, 30_000, HOUR, -60, -30_000, -HOUR])(
  "wall clock jumps of %i ms do not move a deadline",
  (byMs) => {
    const { clock, timer } = host((task) => task());
    const start = clock.now();
    const wake = vi.fn();
    let last = start;
    for (let passedMs = 0; passedMs < 10_000; passedMs += 10) {
      // Set the timer repeatedly, as a node does in every loop turn.
      timer.set(start + 10_200, wake);
      if (passedMs % 330 === 0) step(byMs);
      expect(clock.now()).toBeGreaterThanOrEqual(last);
      last = clock.now();
      expect(Math.abs(last - start - passedMs)).toBeLessThanOrEqual(clock.maxErrorMs! / 2);
      vi.advanceTimersByTime(10);
    }
    expect(wake).not.toHaveBeenCalled();
    vi.advanceTimersByTime(200);
    expect(wake).toHaveBeenCalledOnce();
  },
);

it("a wall clock jump just after a timer fires does not make the node's monotonic clock jump", () => {
  const { clock, timer } = host();
  const start = clock.now();
  timer.set(start + 200, () => {});
  vi.advanceTimersByTime(200);
  step(HOUR);
  expect(clock.now() - start).toBeLessThanOrEqual(200 + clock.maxErrorMs!);
});

it("timers that fire slightly late do not make the monotonic clock fall behind", () => {
  const { clock, timer } = host();
  const start = clock.now();
  timer.set(start + HOUR, () => {});
  for (let tick = 0; tick < 50; tick++) {
    step(20);
    vi.advanceTimersToNextTimer();
  }
  expect(clock.now()).toBe(Date.now());
});

it("a tick ends in a turn without a pending timeout, which would hold back a deployed clock", () => {
  const turns: (() => void)[] = [];
  const { clock, timer } = host((task) => void turns.push(task));
  const start = clock.now();
  const wake = vi.fn();
  timer.set(start + 500, () => expect.unreachable());
  vi.advanceTimersByTime(100);
  expect(vi.getTimerCount()).toBe(0);
  timer.set(start + 150, wake);
  expect(vi.getTimerCount()).toBe(0);
  step(5000);
  turns.pop()!();
  expect(clock.now() - start).toBe(100);
  vi.advanceTimersByTime(100);
  turns.pop()!();
  expect([wake.mock.calls.length, turns]).toEqual([1, []]);
  vi.advanceTimersByTime(100);
  timer.clear();
  turns.pop()!();
  expect([vi.getTimerCount(), turns]).toEqual([0, []]);
});

it("the timer fires although every turn takes longer than a tick", () => {
  const { clock, timer } = host((task) => void setTimeout(task, 150));
  const wake = vi.fn();
  timer.set(clock.now() + 200, wake);
  vi.advanceTimersByTime(5000);
  expect(wake).toHaveBeenCalledOnce();
});

it("the timer fires once although two ticks end in the same turn", () => {
  const turns: (() => void)[] = [];
  const { clock, timer } = host((task) => void turns.push(task));
  const wake = vi.fn();
  timer.set(clock.now() + 500, wake);
  vi.advanceTimersByTime(110);
  timer.clear();
  timer.set(clock.now() + 110, wake);
  vi.advanceTimersByTime(130);
  for (let round = 0; round < 10; round++) {
    for (const task of turns.splice(0)) task();
    vi.advanceTimersByTime(50);
  }
  expect(wake).toHaveBeenCalledOnce();
});

it("clearing the deadline leaves no pending timeout", () => {
  const { clock, timer } = host();
  for (const end of [() => timer.clear(), () => timer.set(Number.POSITIVE_INFINITY, () => {})]) {
    timer.set(clock.now() + 1000, () => {});
    vi.advanceTimersByTime(250);
    step(HOUR);
    const before = clock.now();
    end();
    expect([vi.getTimerCount(), clock.now()]).toEqual([0, before]);
  }
});

it("after the clock is set back, the Worker still queries the leader and probes a failed leader", () => {
  const choice = new NodeChoice();
  choice.recordFailure("A");
  choice.recordLeader("B", "A", HOUR);
  expect([choice.takeProbe(HOUR), choice.takeProbe(HOUR), choice.needsLeader(HOUR)]).toEqual([
    "A",
    null,
    false,
  ]);
  expect([choice.takeProbe(LEADER_RECHECK_MS), choice.needsLeader(LEADER_RECHECK_MS)]).toEqual(["A", true]);
});

it("`defer()` runs a task as a microtask without calling `queueMicrotask`, and a nested task from a timer", async () => {
  const { defer } = host();
  const queue = vi.spyOn(globalThis, "queueMicrotask");
  const ran: string[] = [];
  defer(() => {
    ran.push("first");
    defer(() => ran.push("nested"));
  });
  const queued = queue.mock.calls.length;
  queue.mockRestore();
  expect(ran).toEqual([]);
  await Promise.resolve();
  expect(ran).toEqual(["first"]);
  await Promise.resolve();
  expect(ran).toEqual(["first"]);
  vi.advanceTimersByTime(0);
  expect(ran).toEqual(["first", "nested"]);
  expect(queued).toBe(0);
});
