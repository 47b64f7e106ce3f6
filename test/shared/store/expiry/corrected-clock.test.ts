import { expect, test } from "vitest";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import { HOUR, holders, put, wallTime } from "../../../support/virtual/expiry.ts";
import { Group } from "../../../support/virtual/groups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { rest } from "../../../support/virtual/objects.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

/** Tests the TTLs of keys that are put after a wrong clock has pushed the log's time ahead. */

const DAY = 24 * HOUR;

async function pushLogTime(world: World, byMs = DAY): Promise<void> {
  const { leader } = world;
  leader.wallOffsetMs = byMs;
  await world.answer(put(leader, "other"));
  leader.wallOffsetMs = 0;
}

/** Puts the keys, and returns by how much the last one's moment is later than its TTL asks for. */
async function excessMs(world: World, machine: Machine, ...keys: string[]): Promise<number> {
  const due = wallTime(world) + 2000;
  await world.answer(put(machine, keys, { inMs: 2000 }));
  return machine.store.get(keys.at(-1)!)!.expiresAt! - due;
}

test("a put at the leader and a forwarded batch end after their TTL", async () => {
  const world = await cluster();
  await pushLogTime(world);
  expect(await excessMs(world, world.leader, "own")).toBeLessThan(100);
  expect(await excessMs(world, world.followers[0]!, "first", "second")).toBeLessThan(100);
  const all = () => ["own", "first", "second"].map((key) => holders(world, key));
  await world.run(1800);
  expect(all()).toEqual(["ABC", "ABC", "ABC"]);
  await world.run(700);
  expect(all()).toEqual(["", "", ""]);
});

test.each([
  [900, 900],
  [1100, 0],
])("if the log's time is %i ms ahead, a key ends %i ms late", async (leadMs, lateMs) => {
  const world = await cluster();
  await world.answer(put(world.leader, "first", { inMs: HOUR }));
  await pushLogTime(world, leadMs);
  expect(Math.abs((await excessMs(world, world.leader, "code")) - lateMs)).toBeLessThan(50);
});

test("a leader whose clock shows 1970 counts from the log's time", async () => {
  const world = await cluster();
  await world.answer(put(world.leader, "first", { inMs: HOUR }));
  world.leader.wallOffsetMs = -wallTime(world);
  expect(Math.abs(await excessMs(world, world.leader, "code"))).toBeLessThan(100);
});

test("a retry with an idempotency key at a later leader keeps the first moment", async () => {
  const world = await cluster();
  await pushLogTime(world);
  const operation = {
    type: "put",
    key: "code",
    value: "v",
    flags: 0,
    cas: null,
    expiry: { inMs: HOUR },
  } as const;
  const bytes = encodeOperations({ atomic: false, operations: [operation] });
  const call = { id: "one", until: wallTime(world) + DAY + 60_000 };
  const send = ({ node }: Machine) =>
    world.answer(
      new Waiting(node.execute(OPERATIONS_SCHEMA, bytes, { timeoutMs: 10_000, forward: true, call })),
    );
  const { leader, followers } = world;
  const { index } = await send(leader);
  const { expiresAt } = leader.store.get("code")!;
  expect(expiresAt).toBeLessThanOrEqual(wallTime(world) + HOUR);
  leader.crash();
  expect(await send(followers[0]!)).toMatchObject({ index });
  expect(followers[0]!.store.get("code")).toMatchObject({ expiresAt, version: 1 });
});

test("a command of the largest size is replicated, although its moments are longer than its durations", {
  tags: "long",
}, async () => {
  const world = await cluster();
  await pushLogTime(world);
  // 4,096 operations of 272 bytes each would be the limit, without the batch's first three bytes.
  const keys = Array.from({ length: 4096 }, (_, n) => String(n).padStart(n < 3 ? 263 : 264, "k"));
  expect(await excessMs(world, world.followers[0]!, ...keys)).toBeLessThan(500);
  await world.until(() => holders(world, keys[0]!) === "ABC");
  await expect(
    world.answer(put(world.leader, keys.with(0, "k".repeat(264)), { inMs: 2000 })),
  ).rejects.toMatchObject({ code: "command-too-large" });
});

test("a cluster that is restored from such a log gives right TTLs", async () => {
  const world = await cluster();
  await pushLogTime(world);
  const parts = partsOf(await begin(world, world.leader));
  const machine = await restored(world, parts, { now: wallTime(world) });
  await world.answer(put(machine, "first", { inMs: HOUR }));
  expect(await excessMs(world, machine, "code")).toBeLessThan(100);
});

test("a group whose members were evicted gives right TTLs", async () => {
  const group = await Group.start(REGISTERS[0]);
  for (const machine of group.machines) machine.program = null;
  await group.restart();
  await group.answer(put(group.A, "first", { inMs: 2 * DAY }));
  await pushLogTime(group);
  await rest(group);
  await group.restart();
  expect(await excessMs(group, group.B, "code")).toBeLessThan(100);
});
