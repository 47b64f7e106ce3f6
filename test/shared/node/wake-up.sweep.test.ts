import { describe, expect, test } from "vitest";
import type { Timings } from "../../../shared/replica/defaults.ts";
import { defaultTimings, labTimings } from "../../../shared/replica/defaults.ts";
import { seeds } from "../../support/seed.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { evict, quiescedCluster } from "../../support/virtual/quiescence.ts";
import type { World } from "../../support/virtual/world.ts";

/** Tests that a quiesced cluster responds quickly, even if nodes or links failed while it was idle. */

describe("the latency of the first request to a quiesced cluster", () => {
  const ids = ["A", "B", "C", "D", "E"];
  const clusters = [3, 5].flatMap((size) => {
    return (
      [
        ["default", defaultTimings],
        ["the lab's", labTimings],
      ] as const
    ).map(([name, timings]) => [size, name, timings] as const);
  });

  /**
   * Returns a client's longest wait at a follower, over several clusters. `happens` injects a failure into each cluster
   * after it has quiesced.
   */
  async function longestWait(
    size: number,
    timings: Timings,
    happens: (world: World) => unknown,
  ): Promise<number> {
    let longest = 0;
    for (const seed of seeds(15)) {
      const names = ids.slice(0, size);
      const all = Object.fromEntries(names.map((id) => [id, timings]));
      const world = await quiescedCluster(names, { seed, timings: all });
      const [follower] = world.followers as [Machine];
      await happens(world);
      const since = world.now;
      await world.answer(follower.execute("SET x=1"));
      longest = Math.max(longest, world.now - since);
    }
    return longest;
  }

  test.each(clusters)(
    "%i quiesced nodes with %s timings respond within a heartbeat plus an election timeout if the leader is cut off",
    async (size, _name, timings) => {
      const wait = await longestWait(size, timings, (world) => world.isolate(world.leader));
      expect(wait).toBeLessThanOrEqual(timings.heartbeatMs + timings.electionTimeoutMaxMs);
    },
  );

  test.each(clusters)(
    "%i quiesced nodes with %s timings respond within a heartbeat plus an election timeout after all were evicted",
    async (size, _name, timings) => {
      const wait = await longestWait(size, timings, (world) => evict(...world.machines));
      expect(wait).toBeLessThanOrEqual(timings.heartbeatMs + timings.electionTimeoutMaxMs);
    },
  );

  test.each(clusters)(
    "%i quiesced nodes with %s timings respond within a few round trips if the leader is alive",
    async (size, _name, timings) => {
      expect(await longestWait(size, timings, () => undefined)).toBeLessThan(timings.heartbeatMs / 2);
    },
  );
});
