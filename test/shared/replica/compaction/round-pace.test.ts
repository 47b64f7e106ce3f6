import { expect, test } from "vitest";
import type { NodeOptions } from "../../../../shared/membership/node-options.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { begin } from "../../../support/virtual/backups.ts";
import { RARE_HEARTBEATS, World } from "../../../support/virtual/world.ts";

const compaction = { leastEntries: 1e9, leastBytes: 100_000, keptEntries: 5, keptBytes: 1000 };
const STEPS = 50;
const VALUE = "v".repeat(500);

/** Starts one node whose search for needed entries takes `STEPS` more steps of 2 ms each, and writes until a round begins. */
async function beginRound(options: Partial<NodeOptions> = {}, left = 1e9) {
  const world = new World(["A"], { compaction, timings: RARE_HEARTBEATS });
  const node = world.machine("A");
  /** The times at which the steps began. */
  const steps: number[] = [];
  class SlowStore extends KeyValueStore {
    override *neededEntries(): ReturnType<KeyValueStore["neededEntries"]> {
      for (let step = 0; step < STEPS; step++) {
        steps.push(world.now);
        node.workedMs += 2;
        yield;
      }
      return yield* super.neededEntries();
    }
  }
  node.program = () => new SlowStore();
  node.options = options;
  node.disk = { used: 1e7, quota: 1e12, free: (128 << 20) + 2 * left };
  await node.start();
  await world.until(() => world.leaders.length === 1);
  let puts = 0;
  const put = async (count = 1) => {
    puts += count;
    await world.answer(Array.from({ length: count }, () => node.execute(`SET k=${VALUE}`)).at(-1)!);
  };
  while (steps.length === 0 && puts < 1000) {
    await world.run(15);
    await put();
  }
  const putsBefore = puts;
  return {
    world,
    node,
    put,
    steps,
    /** The log's growth since the round began, as a fraction of its size then. */
    growth: () => puts / putsBefore - 1,
    async searchMs() {
      await world.until(() => steps.length >= STEPS);
      return steps[STEPS - 1]! - steps[0]!;
    },
  };
}

test("a round rests ten times as long as each step took, and ends without further requests or heartbeats", async () => {
  const { world, node, searchMs } = await beginRound();
  expect(await searchMs()).toSatisfy((ms: number) => ms > 18 * STEPS && ms < 22 * STEPS);
  await world.run(200);
  expect(node.node.status(1000).logStart).toBeGreaterThan(150);
});

test.each([1, 4, 16])(
  "with %i writers, the rests end when the log has grown by an eighth",
  async (writers) => {
    const { put, steps, growth } = await beginRound();
    while (steps.length < STEPS) await put(writers);
    // The log has about 200 entries, and a few batches arrive while the remaining steps run.
    expect(growth()).toBeGreaterThan(1 / 10);
    expect(growth()).toBeLessThan(1 / 8 + (4 * writers) / 200);
  },
);

test("the rests shrink as the log grows", async () => {
  const { world, put, steps } = await beginRound();
  await put(18);
  await world.until(() => steps.length >= 10);
  expect(steps[9]! - steps[8]!).toSatisfy((ms: number) => ms > 5 && ms < 15);
});

test("a round stops resting when the disk fills up", async () => {
  const { node, searchMs } = await beginRound();
  node.disk = { ...node.disk!, free: 0 };
  expect(await searchMs()).toBeLessThan(200);
});

test("a backup opens at once during a rest, and the round frees the log when the backup ends", async () => {
  const { world, node } = await beginRound();
  await world.run(100);
  const requestedAt = world.now;
  const backup = await begin(world, node);
  expect(world.now - requestedAt).toBeLessThan(STEPS);
  await world.run(5000);
  expect(node.rows.length).toBeGreaterThan(150);
  backup.end();
  await world.run(1000);
  expect(node.rows.length).toBeLessThan(20);
});

test("a round rests only if the free space is eight times the log's size", async () => {
  expect(await (await beginRound({}, 700_000)).searchMs()).toBeLessThan(STEPS);
  expect(await (await beginRound({}, 900_000)).searchMs()).toBeGreaterThan(18 * STEPS);
});

test("a Durable Object never rests", async () => {
  const { searchMs } = await beginRound({ isDurableObject: () => true });
  expect(await searchMs()).toBeLessThan(STEPS);
});

test("`compactionStepMs` replaces the measured time of a step", async () => {
  const { searchMs } = await beginRound({ compactionStepMs: 50 });
  expect(await searchMs()).toBeGreaterThan(90 * STEPS);
});
