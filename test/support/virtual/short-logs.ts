import type { World } from "./world.ts";

/** Settings under which a few dozen writes compact the log. */
export const compaction = {
  leastEntries: 20,
  leastBytes: 1e6,
  keptEntries: 5,
  keptBytes: 1e6,
  followerPatienceMs: 2000,
};

/** Overwrites the keys k0, k1 … in turn. */
export async function write(world: World, count: number, keys = 10): Promise<void> {
  for (let n = 0; n < count; n++) await world.answer(world.leader.execute(`SET k${n % keys}=${n}`));
}
