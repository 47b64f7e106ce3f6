import { expect, test } from "vitest";
import { SEED } from "../../support/seed.ts";
import { fuzz } from "./portable/fuzz.ts";
import { clusters, simulatedTarget } from "./simulated-target.ts";

test("a thousand random requests break no node (fuzz.slow.test.ts: twenty thousand)", {
  tags: "long",
}, async () => {
  const { failure } = await fuzz({
    ...{ seed: SEED, runs: 5, stepsPerRun: 200, clusters },
    raw: false,
    shrinkMs: 10_000,
    open: simulatedTarget,
  });
  expect(failure).toBeNull();
});
