import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { mainThreadMsOf } from "../../bench/support/process-usage.ts";
import { untilCompacted } from "../../bench/systems/compaction-wait.ts";

let now = 0;

vi.mock("node:timers/promises", () => ({
  setTimeout: async (ms: number) => {
    now += ms;
  },
}));

beforeEach(() => {
  now = 0;
  vi.spyOn(performance, "now").mockImplementation(() => now);
});

afterEach(() => vi.restoreAllMocks());

/** Three nodes whose heartbeats take 1% of the time. The last rests for ten times `stepMs` after each step, until `roundMs`. */
function cpuWithRound(stepMs: number, roundMs: number) {
  return () => {
    const [elapsed, cycleMs] = [Math.min(now, roundMs), 11 * stepMs];
    const stepsMs = stepMs * Math.floor(elapsed / cycleMs) + Math.min(stepMs, elapsed % cycleMs);
    return [0, 0, stepsMs].map((ms) => ms + 0.01 * now);
  };
}

test.each([1, 4, 7, 10])("the wait outlasts a resting round with steps of %i ms", async (stepMs) => {
  await untilCompacted(cpuWithRound(stepMs, 10_000), 30_000);
  expect(now).toBeGreaterThan(10_000);
  expect(now).toBeLessThan(11_000);
});

test("heartbeats alone end the wait after one window", async () => {
  await untilCompacted(cpuWithRound(10, 0), 30_000);
  expect(now).toBe(220);
});

test("a round that does not end is an error", async () => {
  await expect(untilCompacted(cpuWithRound(10, 60_000), 30_000)).rejects.toThrow("still busy");
});

test.skipIf(process.platform !== "linux")("the main thread's CPU time is part of its process's", () => {
  const mainMs = mainThreadMsOf(process.pid);
  const { user, system } = process.cpuUsage();
  expect(mainMs).toBeGreaterThan(1);
  expect(mainMs).toBeLessThan((user + system) / 1000 + 20);
});
