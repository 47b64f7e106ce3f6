import { abortAllDurableObjects } from "cloudflare:test";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { SEED } from "../support/seed.ts";
import type { ClusterPlan } from "../verification/fuzz/portable/fuzz.ts";
import { fuzz } from "../verification/fuzz/portable/fuzz.ts";
import { testEnv } from "./support/cluster.ts";
import { fuzzedTarget, SECRET } from "./support/fuzzed-target.ts";

/**
 * Runs the fuzzer of test/verification/fuzz against Durable Objects. Every request goes through the Cloudflare Worker, as on
 * the real platform. The peer routes are open to callers with the secret; access.test.ts tests them when closed.
 */
const RUNS = 2;
/** About 3% of the steps are not requests. The margin above MIN_REQUESTS holds for any seed. */
const STEPS_PER_RUN = 420;
const MIN_REQUESTS = 760;
const MAX_ROUNDS = 6;
const STATUSES = [200, 400, 401, 404, 405, 409, 413];

const clusters: fc.Arbitrary<ClusterPlan> = fc.record({
  ids: fc.constant(["A", "B", "C"]),
  seed: fc.constant(0),
  secret: fc.constant(SECRET),
  token: fc.constantFrom(null, "t0ken"),
});

it("no fuzzed request breaks a Durable Object, and no rejected request changes any state", {
  timeout: 600_000,
}, async () => {
  const errors = vi.spyOn(console, "error");
  let count = 0;
  const seen = new Map(STATUSES.map((status) => [status, 0]));
  const tooRare = () => STATUSES.filter((status) => seen.get(status)! <= RUNS);
  // Some seeds need further runs until each kind of reply has come often enough.
  for (let round = 0; round < MAX_ROUNDS && tooRare().length > 0; round++) {
    const { requests, statuses, failure } = await fuzz({
      ...{ seed: SEED + round, runs: RUNS, stepsPerRun: STEPS_PER_RUN, clusters },
      raw: false,
      shrinkMs: 30_000,
      open: async (plan) => {
        // Abort the previous run's Durable Objects, so that only one cluster runs at a time.
        if (count > 0) await abortAllDurableObjects();
        return fuzzedTarget(testEnv.FUZZED, ++count, plan);
      },
    });
    expect(failure).toBeNull();
    expect(requests).toBeGreaterThan(MIN_REQUESTS);
    for (const status of STATUSES) seen.set(status, seen.get(status)! + (statuses.get(status) ?? 0));
  }
  expect(errors.mock.calls).toEqual([]);
  expect(tooRare(), "statuses of too few replies").toEqual([]);
});
