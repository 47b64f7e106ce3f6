import { expect, test } from "vitest";
import { untilCompacted } from "../../bench/systems/compaction-wait.ts";

const HEARTBEATS_SHARE = 0.03;

test("the wait outlasts one node that rests for 100 ms after each step of 10 ms", {
  tags: "long",
}, async () => {
  const startedAt = performance.now();
  const roundMs = 8 * 110;
  await untilCompacted(() => {
    const elapsed = performance.now() - startedAt;
    const inRound = Math.min(elapsed, roundMs);
    const stepsMs = 10 * Math.floor(inRound / 110) + Math.max(0, (inRound % 110) - 100);
    return [0, 0, stepsMs].map((ms) => ms + HEARTBEATS_SHARE * elapsed);
  });
  expect(performance.now() - startedAt).toBeGreaterThanOrEqual(roundMs);
});

test("heartbeats alone end the wait after one window", { tags: "long" }, async () => {
  let readings = 0;
  await untilCompacted(() => {
    readings++;
    return [HEARTBEATS_SHARE * performance.now()];
  });
  expect(readings).toBe(2);
});
