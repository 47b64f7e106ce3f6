import { expect, test } from "vitest";
import { HOUR, put } from "../../../support/virtual/expiry.ts";
import { cluster } from "../../../support/virtual/world.ts";

const BATCH = 4000;

/** Commits all batches together on a slow disk. Returns the batches in each flush, and the turns that both flushed and applied. */
async function load(
  batches: number,
  keyOf: (batch: number, at: number) => string,
  expiry?: Parameters<typeof put>[2],
): Promise<{ flushed: number[]; sharedTurns: number }> {
  const world = await cluster(["A"]);
  const { leader } = world;
  // Commit all batches at once, as a follower that catches up does.
  leader.options = { backlogLimits: { changes: 1e9, bytes: 1e9 } };
  leader.crash();
  await leader.start();
  await world.answer(put(leader, "first", expiry));
  await world.run(2000);
  leader.syncMs = 20;
  const { store } = leader;
  const { apply, flush } = store;
  const seen = { flushed: [] as number[], sharedTurns: 0 };
  let unflushed = 0;
  let flushTurn = -1;
  store.apply = (entry) => {
    unflushed++;
    if (leader.turns === flushTurn) seen.sharedTurns++;
    return apply.call(store, entry);
  };
  store.flush = () => {
    seen.flushed.push(unflushed);
    unflushed = 0;
    flushTurn = leader.turns;
    flush.call(store);
  };
  const keysOf = (batch: number): string[] => Array.from({ length: BATCH }, (_, at) => keyOf(batch, at));
  const puts = Array.from({ length: batches }, (_, batch) => put(leader, keysOf(batch), expiry));
  await world.until(() => puts.every(({ isPending }) => !isPending), 500);
  const { flushed, sharedTurns } = structuredClone(seen);
  leader.crash();
  await leader.start();
  await world.until(() => leader.store.get(keyOf(batches - 1, 0)) !== null);
  for (let batch = 0; batch < batches; batch++)
    expect(leader.store.get(keyOf(batch, BATCH - 1))).not.toBeNull();
  return { flushed, sharedTurns };
}

test("while the key table is written, each large batch is flushed in a turn of its own", {
  tags: "long",
}, async () => {
  expect(await load(9, (batch, at) => `${at}/${batch}`)).toEqual({ flushed: [5, 1, 1, 1], sharedTurns: 0 });
});

test("the rows of expiring keys fill a flush", { tags: "long" }, async () => {
  expect((await load(3, (batch, at) => `${at}/${batch}`, { inMs: HOUR })).flushed).toEqual([1, 1]);
});

test("batches that overwrite the same keys rarely wait for a flush", { tags: "long" }, async () => {
  expect((await load(10, (_, at) => String(at))).flushed).toEqual([9]);
});
