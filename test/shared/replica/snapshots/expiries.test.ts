import { expect, test } from "vitest";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";
import { expiring, hookOf } from "../../store/expiry/support.ts";
import { del, put } from "../../store/support.ts";

const HOUR = 3_600_000;

function send(world: World, operations: readonly Operation[]): Promise<unknown> {
  const bytes = encodeOperations({ atomic: false, operations });
  const options = { timeoutMs: 5000, forward: true };
  return world.answer(new Waiting(world.leader.node.execute(OPERATIONS_SCHEMA, bytes, options)));
}

const many = (prefix: string, count: number, inMs: number): Operation[] =>
  Array.from({ length: count }, (_, n) => expiring(`${prefix}${n}`, { inMs }));
const moments = ({ store }: Machine) => store.list("e/").map(({ key, expiresAt }) => [key, expiresAt]);
const due = (machine: Machine) => hookOf(machine).due(Number.MAX_SAFE_INTEGER)?.bytes;

test("a snapshot replaces a follower's expiries with the leader's", { tags: "long" }, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  await send(world, many("e/old/", 1500, HOUR));
  await world.run(2000);
  const [away] = world.followers as [Machine];
  expect(away.storage.sql.exec("SELECT count(*) AS n FROM raft_expiries").one()).toEqual({ n: 1500 });
  away.crash();
  await send(world, [del("e/old/", { recurse: true }), ...many("e/new/", 30, 2 * HOUR), put("e/new/0", "")]);
  await world.run(2 * compaction.followerPatienceMs);
  await write(world, 200);
  await away.start();
  await world.until(() => away.eventsOf("snapshot-taken").length > 0 && isCaughtUp(world, away));
  for (let starts = 0; starts < 2; starts++) {
    expect(moments(away)).toEqual(moments(world.leader));
    expect(hookOf(away).nextAt).toBe(away.store.get("e/new/1")!.expiresAt);
    expect(due(away)).toEqual(due(world.leader));
    away.crash();
    await away.start();
    await world.until(() => isCaughtUp(world, away));
  }
});

test("a restored cluster keeps the moments, and deletes the keys when they come", {
  tags: "long",
}, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  await send(world, [...many("e/soon/", 600, 20_000), expiring("e/late", { inMs: HOUR })]);
  await write(world, 50);
  const before = moments(world.leader);
  const parts = partsOf(await begin(world, world.leader));
  for (const machine of world.machines) machine.crash();
  const machine = await restored(world, parts);
  expect(moments(machine)).toEqual(before);
  await world.run(21_000);
  expect(moments(machine)).toEqual(before.slice(0, 1));
});
