import { expect, test, vi } from "vitest";
import { defineObject } from "../../../../shared/programs/objects/define-object.ts";
import { runnerOf } from "../../../../shared/programs/runner-of.ts";
import { ObjectWorld } from "../../../support/virtual/object-world.ts";

const counter = defineObject({
  initial: () => ({ text: "", count: 0 }),
  commands: {
    fill(state, length: number) {
      state.text = "x".repeat(length);
    },
    add: (state) => ++state.count,
  },
});

const GROUP = {
  isDurableObject: () => true,
  limits: { quiesceAfterMs: 150 },
  flushAfterMs: 30_000,
  snapshotAfterBytes: 16 << 10,
};

/** Starts a group whose state of `length` bytes is stored. `snapshot` counts the later snapshots of all members. */
async function start(length: number, options: object, ids = ["A"]) {
  const snapshot = vi.fn();
  const program = {
    create() {
      const replica = counter.create();
      const own = replica.snapshot!.bind(replica);
      replica.snapshot = () => {
        snapshot();
        return own();
      };
      return replica;
    },
  };
  const world = await ObjectWorld.start(program, () => ({ ...GROUP, ...options }), ids);
  await world.call(counter.commands.fill(length));
  await world.run(5000);
  snapshot.mockClear();
  const add = (count: number) => world.answer(Array.from({ length: count }, () => world.send("add")).at(-1)!);
  return { world, program, snapshot, add };
}

test.for([
  [100_000, 20, 7],
  [100_000, undefined, 0],
  // Two chunks wait for 128 entries.
  [1 << 20, 20, 1],
] as const)(
  "a state of %i bytes with a limit of %s entries is snapshotted %i times in 15 wakeups of 10 commands",
  { tags: "long" },
  async ([length, snapshotAfterEntries, snapshots]) => {
    const { world, snapshot, add } = await start(length, { snapshotAfterEntries });
    for (let wakeup = 0; wakeup < 15; wakeup++) {
      await add(10);
      await world.run(10_000);
    }
    expect(snapshot).toHaveBeenCalledTimes(snapshots);
  },
);

test.for([0, 1000])(
  "a group with pauses of %i ms takes no snapshot until it is left alone",
  { tags: "long" },
  async (pauseMs) => {
    const { world, snapshot, add } = await start(100_000, { snapshotAfterEntries: 20 }, ["A", "B", "C"]);
    for (let burst = 0; burst < 15; burst++) {
      await add(10);
      await world.run(pauseMs);
    }
    expect(snapshot).not.toHaveBeenCalled();
    await world.run(3000);
    expect(snapshot).toHaveBeenCalledTimes(3);
  },
);

test("a quiesced member stores its snapshot, compacts its log and stops its timer", {
  tags: "long",
}, async () => {
  const options = { snapshotAfterEntries: 20, compaction: { leastEntries: 50, keptEntries: 10 } };
  const { world, add } = await start(100_000, options, ["A", "B", "C"]);
  await add(200);
  await world.run(3000);
  const turns = world.machines.map((machine) => machine.turns);
  for (const { storage } of world.machines)
    expect(storage.sql.exec("SELECT idx FROM entries").toArray().length).toBeLessThan(20);
  await world.run(60_000);
  expect(world.machines.map((machine) => machine.turns)).toEqual(turns);
});

test("a snapshot that fails is not tried again while the member stays quiesced", async () => {
  const { world, snapshot, add } = await start(100_000, { snapshotAfterEntries: 20 });
  snapshot.mockImplementation(() => {
    throw new Error("not storable");
  });
  await add(30);
  await world.run(3000);
  const { turns } = world.leader;
  await world.run(60_000);
  expect(snapshot).toHaveBeenCalledTimes(1);
  expect(world.leader.turns).toBe(turns);
});

test("a member whose snapshot is held back sets no timer for it", async () => {
  const { world, add } = await start(100_000, { snapshotAfterEntries: 20 });
  const runner = await world.look(runnerOf);
  Object.defineProperty(runner, "snapshotNeed", { value: "held" });
  await add(30);
  await world.run(1000);
  const { turns } = world.leader;
  await world.run(60_000);
  expect(world.leader.turns).toBe(turns);
});

test("a wakeup for a read replaces a long log with one snapshot, which the next wakeup finds", {
  tags: "long",
}, async () => {
  const { world, program, snapshot, add } = await start(1e6, {});
  for (let count = 0; count < 4100; count += 100) await add(100);
  await world.run(40_000);
  world.leader.options = { ...GROUP, snapshotAfterEntries: 250 };
  for (const snapshots of [1, 0]) {
    snapshot.mockClear();
    await world.deploy(program);
    expect(await world.look(({ state }) => state.count)).toBe(4100);
    await world.run(5000);
    expect(snapshot).toHaveBeenCalledTimes(snapshots);
  }
});
