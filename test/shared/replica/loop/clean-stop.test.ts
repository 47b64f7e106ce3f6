import { expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { ObjectWorld } from "../../../support/virtual/object-world.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";

/** `fee` stands for an edit of the handler, which shows in the balance if a command is replayed. */
const bank = (fee: number, more: () => object = () => ({})) =>
  defineStateMachine({
    initial: () => ({ balance: 0, ...more() }),
    commands: { pay: (state, amount: number) => (state.balance += amount - fee) },
  });

async function stop(world: ObjectWorld, machines: readonly Machine[] = world.machines): Promise<void> {
  await world.answer(new Waiting(Promise.all(machines.map(({ node }) => node.stop()))), 2000);
  expect(machines.map(({ fatal }) => fatal)).toEqual(machines.map(() => null));
}

const balances = async (world: ObjectWorld) => (await world.states()).map(({ balance }) => balance);

test.each([["A"], ["A", "B", "C"]].map((ids) => [ids]))(
  "nodes that stop right after a command replay nothing: %j",
  async (ids) => {
    const world = await ObjectWorld.start(bank(0), undefined, ids);
    for (const _ of [1, 2, 3]) await world.call("pay 100");
    await stop(world);
    await world.deploy(bank(1));
    expect(await balances(world)).toEqual(ids.map(() => 300));
    expect(await world.call("pay 100")).toBe(399);
  },
);

test.each([0.5, 30, 1200])(
  "a follower that stops under load, with syncs of %d ms, stores all that it has applied",
  async (syncMs) => {
    const world = await ObjectWorld.start(bank(0), () => ({ snapshotAfterBytes: 1e9 }));
    const [follower] = world.followers as [Machine];
    follower.syncMs = syncMs;
    for (let at = 0; at < 60; at++) world.scheduler.after(5 * at, () => void world.send("pay 100"));
    await world.run(50);
    await stop(world, [follower]);
    const { balance } = world.embedded(follower).stateMachine.state;
    expect(balance).toBeGreaterThan(0);
    // The host syncs when it closes the storage.
    await world.answer(new Waiting(follower.storage.sync()));
    await world.deploy(bank(1), [follower]);
    expect(world.embedded(follower).stateMachine.state.balance).toBe(balance);
  },
);

test.each<[string, () => object, number]>([
  ["holds a function", () => ({ format: () => "" }), 1e9],
  ["does not fit on the disk", () => ({ padding: "x".repeat(1000) }), 1000],
])("a node whose state %s stops cleanly, and replays its log", async (_, more, free) => {
  const world = new ObjectWorld(["A"]);
  const machine = world.machine("A");
  machine.disk = { used: 0, quota: 1e9, free: 1e9 };
  await world.deploy(bank(0, more));
  await world.call("pay 100");
  machine.disk = { ...machine.disk, free };
  await stop(world);
  await world.deploy(bank(1, more));
  expect(await world.look(({ state }) => state.balance)).toBe(99);
});
