import { expect, test } from "vitest";
import { runSeed } from "../../sim/run-seed.ts";

test("a learner that the clients outrun gets its vote when they stop", async () => {
  expect((await runSeed(3293)).failure).toBeNull();
});

test("a cluster that waits for a lost voter at the first level may refuse locks", async () => {
  expect((await runSeed(1945)).failure).toBeNull();
});
