import { expect, test } from "vitest";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { cluster } from "../../../support/virtual/world.ts";

const compaction = { leastEntries: 20, leastBytes: 1e6, keptEntries: 5, keptBytes: 1e6 };

/**
 * Returns how often compaction searches the store during 300 writes. Each search takes `steps` extra iterations, as it would
 * in a store with many keys.
 */
async function searchesWith(steps: number): Promise<number> {
  let searches = 0;
  class LargeStore extends KeyValueStore {
    override *neededEntries(): ReturnType<KeyValueStore["neededEntries"]> {
      searches++;
      const isNeeded = yield* super.neededEntries();
      for (let step = 0; step < steps; step++) yield;
      return isNeeded;
    }
  }
  const world = await cluster(["A"], { compaction });
  const { leader } = world;
  leader.crash();
  leader.program = () => new LargeStore();
  await leader.start();
  await world.until(() => world.leaders.length === 1);
  for (let n = 0; n < 300; n++) {
    await world.answer(leader.execute(`SET k=${n}`));
    await world.run(100);
  }
  return searches;
}

test("if the scan for entries that the store still needs is slow, log compaction runs that scan less often", {
  tags: "long",
}, async () => {
  expect(await searchesWith(0)).toBeGreaterThan(12);
  expect(await searchesWith(500)).toBe(3);
});
