import { expect, test } from "vitest";
import { breakMutant } from "./break-mutant.ts";

/** As mutants.slow.test.ts, with clients that use locks in every seed. */
test.concurrent.each([
  ["node-expiry-by-local-clock", "ttl-is-kept", 41],
  ["node-expiry-by-time-of-day", "ttl-is-kept", 13],
  ["node-renewal-by-deposed-leader", "ttl-is-kept", 118],
  ["node-timers-not-taken-over", "timers-end", 26],
  ["store-snapshot-forgets-sessions", "state-machine-safety", 13],
  ["store-lock-delay-skipped", "lock-delay-is-kept", 118],
])("%s breaks %s within 300 seeds", async (name, invariant, first) => {
  expect(await breakMutant(name, invariant, first, "locks")).toMatchObject({ invariant });
});
