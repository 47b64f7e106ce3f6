import { expect, test } from "vitest";
import { HOUR, put } from "../../../support/virtual/expiry.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { step, transaction } from "../locks/commands.ts";

/** Tests a round of deletions that is too large for one turn of the leader's loop. */

const DUE_KEYS = 6000;
/** What the leader appends in one turn. */
const TURN_KEYS = 4096;

const keys = (prefix: string) => Array.from({ length: DUE_KEYS / 2 }, (_, n) => `${prefix}${n}`);

/** Sets the leader's clock ahead, and returns after the first turn of the round that this causes. */
async function afterFirstTurn(): Promise<World> {
  const world = await cluster(["A"]);
  const { leader } = world;
  for (const prefix of ["due/a", "due/b"]) await world.answer(put(leader, keys(prefix), { inMs: HOUR }));
  // A batch that waits for the disk makes the round large.
  leader.syncMs = 100;
  const { lastIndex } = leader.raft;
  put(leader, keys("other/"));
  await world.until(() => leader.raft.lastIndex > lastIndex);
  leader.wallOffsetMs = 2 * HOUR;
  put(leader, "wake");
  await world.until(() => leader.raft.lastIndex > lastIndex + 2);
  return world;
}

test("a clock that is set back ends the round", { tags: "long" }, async () => {
  const world = await afterFirstTurn();
  const { leader } = world;
  leader.wallOffsetMs = 0;
  await world.run(2000);
  expect([...leader.store.scanKeys("due/")]).toHaveLength(DUE_KEYS - TURN_KEYS);
});

test("a prefix enlarges a round no more than a key does", {
  tags: "long",
}, async () => {
  const world = await cluster(["A"]);
  const { leader } = world;
  for (const prefix of "abcd") await world.answer(put(leader, keys(`due/${prefix}`), { inMs: HOUR }));
  leader.syncMs = 100;
  const { lastIndex } = leader.raft;
  const { schema, bytes } = transaction(...Array.from({ length: 50 }, () => step("delete-tree", "other/")));
  void leader.node.execute(schema, bytes, { timeoutMs: 10_000, forward: true });
  await world.until(() => leader.raft.lastIndex > lastIndex);
  leader.wallOffsetMs = 2 * HOUR;
  leader.read();
  await world.run(50);
  await world.answer(put(leader, "next"));
  const deleted = 2 * DUE_KEYS - [...leader.store.scanKeys("due/")].length;
  expect(deleted).toBeGreaterThan(0);
  expect(deleted).toBeLessThan(TURN_KEYS);
});
