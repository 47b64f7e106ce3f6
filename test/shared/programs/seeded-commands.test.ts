import { expect, test } from "vitest";
import { seedingPolicy } from "../../../shared/programs/seeded-commands.ts";
import { callExpiredError } from "../../../shared/replica/refusals.ts";
import type { RequestOptions } from "../../../shared/replica/requests.ts";

test("a node whose clock is behind sends its command again, under a new id that the leader's clock accepts", async () => {
  const leaderTime = 3_600_000;
  let drawn = 0;
  const context = {
    clock: { now: () => 0 },
    logClock: { now: () => 0 },
    options: { host: { random32: () => drawn++ } },
  };
  const ids = new Set<string>();
  const outcome = { index: 2, ordinal: 0, term: 1, leader: "B", result: "done" };
  const execute = async ({ call }: RequestOptions) => {
    ids.add(call!.id);
    if (call!.until < leaderTime) throw callExpiredError(call!.until, leaderTime);
    return { ...outcome, time: leaderTime };
  };
  expect(await seedingPolicy(context as never).execute!({ timeoutMs: 5000, forward: true }, execute)).toEqual(
    outcome,
  );
  expect(ids.size).toBe(2);
});
