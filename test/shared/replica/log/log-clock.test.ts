import { expect, test } from "vitest";
import { LogClock } from "../../../../shared/replica/log/log-clock.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

const YEAR_MS = 365 * 86_400_000;

async function timeOfWrite(world: World): Promise<number> {
  await world.answer(world.leader.execute("SET x=1"));
  await world.run(50);
  return world.leader.node.lastEntryTime;
}

async function onceAhead(aheadMs: number): Promise<World> {
  const world = await cluster();
  world.leader.wallOffsetMs = aheadMs;
  await timeOfWrite(world);
  world.leader.wallOffsetMs = 0;
  return world;
}

test("entry timestamps that are a year ahead keep advancing, even under a new leader, and each node warns once", {
  tags: "long",
}, async () => {
  const world = await onceAhead(YEAR_MS);
  const old = world.leader;
  for (const isAnotherLeader of [false, true]) {
    if (isAnotherLeader) {
      old.crash();
      await world.until(() => world.leaders.length === 1);
    }
    const first = await timeOfWrite(world);
    await world.run(10_000);
    expect((await timeOfWrite(world)) - first).toBeCloseTo(5000, -3);
  }
  expect(world.leader.node.health()).toEqual({
    healthy: true,
    warning: expect.stringContaining("365 d ahead of this node's clock"),
  });
  for (const machine of world.machines) expect(machine.eventsOf("notice")).toHaveLength(1);
});

test("if entry timestamps are 30 s ahead, the wall clock catches up with them in 60 s, and the warning clears", {
  tags: "long",
}, async () => {
  const world = await onceAhead(30_000);
  for (let second = 0; second < 61; second++) await timeOfWrite(world).then(() => world.run(950));
  expect((await timeOfWrite(world)) - 1_700_000_000_000).toBeCloseTo(world.now, -3);
  expect(world.leader.node.health()).toEqual({ healthy: true });
});

test("a wrong wall clock has no lasting effect if no entry was stamped with it", () => {
  const time = { now: 0, wall: 1000 };
  const clock = new LogClock({ now: () => time.now, wallTime: () => time.wall }, { lastTime: 1000 });
  Object.assign(time, { now: YEAR_MS, wall: YEAR_MS });
  expect(clock.now()).toBe(YEAR_MS);
  Object.assign(time, { now: YEAR_MS + 1000, wall: 2000 });
  expect(clock.now()).toBe(2000);
});

test("after a restart, the next entry timestamp skips forward only if the log is far ahead of the wall clock", () => {
  const timeAfter = (lastTime: number) =>
    new LogClock({ now: () => 0, wallTime: () => 0 }, { lastTime }).now();
  expect(timeAfter(YEAR_MS)).toBe(YEAR_MS + 1000);
  expect(timeAfter(500)).toBe(500);
});
