import { expect, test } from "vitest";
import type { MemoryStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import type { World, WorldOptions } from "../../../support/virtual/world.ts";
import { isCaughtUp, World as NewWorld, RARE_HEARTBEATS } from "../../../support/virtual/world.ts";

/** Tests log compaction and snapshots with an in-memory state machine. */

type State = { count: number; items: Map<string, number>; odd?: () => void };
const counter = defineStateMachine({
  initial: (): State => ({ count: 0, items: new Map() }),
  commands: {
    add: (state, item: string) => {
      state.items.set(item, (state.items.get(item) ?? 0) + 1);
      return ++state.count;
    },
    spoil: (state) => {
      state.odd = () => undefined;
    },
  },
});

const compaction = { leastEntries: 20, leastBytes: 1e6, keptEntries: 5, keptBytes: 1e6 };
const made = new WeakMap<Machine, MemoryStateMachine<State>>();
const stateOf = (machine: Machine) => made.get(machine)!.state;

async function cluster(options: WorldOptions = {}): Promise<World> {
  const world = new NewWorld(["A", "B", "C"], { compaction, ...options });
  for (const machine of world.machines) {
    machine.program = () => {
      const created = counter.create();
      made.set(machine, created);
      return created;
    };
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  return world;
}

async function add(world: World, count: number): Promise<void> {
  for (let n = 0; n < count; n++) await world.answer(world.leader.execute(`add "item ${n % 10}"`));
}

const entriesOf = ({ storage }: Machine) =>
  storage.sql.exec<{ count: number }>("SELECT count(*) AS count FROM entries").one().count;

test("the log is compacted up to an in-memory state machine's stored state, and a restart resumes from there", {
  tags: "long",
}, async () => {
  const world = await cluster();
  await add(world, 300);
  await world.run(3000);
  for (const machine of world.machines) expect(entriesOf(machine)).toBeLessThan(150);
  for (const machine of world.machines) machine.crash();
  for (const machine of world.machines) await machine.start();
  await world.until(
    () => world.leaders.length === 1 && world.machines.every((one) => isCaughtUp(world, one)),
  );
  for (const machine of world.machines) {
    expect(stateOf(machine).count).toBe(300);
    expect(stateOf(machine).items.get("item 3")).toBe(30);
  }
  expect((await world.answer(world.leader.execute('add "x"'))).result).toBe(301);
});

test("a node that was unreachable for long replaces its in-memory state with a snapshot", {
  tags: "long",
}, async () => {
  const world = await cluster({
    compaction: { ...compaction, followerPatienceMs: 20_000 },
    timings: RARE_HEARTBEATS,
  });
  await add(world, 50);
  const [away, other] = world.followers as [Machine, Machine];
  world.isolate(away);
  await add(world, 200);
  await world.run(30_000);
  await add(world, 200);
  await world.run(3000);
  expect(entriesOf(other)).toBeLessThan(200);
  world.heal();
  await world.until(() => away.eventsOf("snapshot-taken").length > 0);
  await world.until(() => isCaughtUp(world, away));
  expect(stateOf(away)).toEqual(stateOf(world.leader));
  expect(stateOf(away).count).toBe(450);
  expect((await world.answer(away.execute('add "x"'))).result).toBe(451);
});

test("the log is not compacted if the state cannot be serialised", { tags: "long" }, async () => {
  const world = await cluster();
  await world.answer(world.leader.execute("spoil"));
  await add(world, 200);
  await world.run(3000);
  for (const machine of world.machines) {
    expect(entriesOf(machine)).toBeGreaterThan(200);
    expect(machine.eventsOf("state-not-stored")).toEqual([
      { type: "state-not-stored", reason: "state.odd is a function" },
    ]);
  }
});
