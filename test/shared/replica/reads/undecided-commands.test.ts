import { expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster, RARE_HEARTBEATS } from "../../../support/virtual/world.ts";

/** Tests a restarted node's newest commands, which are undecided until the node learns whether they are committed. */

const openIndexes = ({ node }: Machine) => [...(node.undecided() ?? [])].map(({ index }) => index);

/** Crashes all machines at once, and restarts only `alone`. */
async function returnsAlone(world: World, alone: Machine): Promise<void> {
  for (const machine of world.machines) machine.crash();
  await alone.start();
  await world.run(2000);
}

test("a node that restarts without a leader treats a just-acknowledged command as possibly committed", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  await world.run(5000);
  const { index } = await world.answer(node.execute("SET x=1"));
  await returnsAlone(world, node);
  expect(node.store.get("x")).toBeNull();
  expect(openIndexes(node)).toEqual([index]);
});

test("a restarted node applies its possibly committed commands once there is a leader", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  await world.answer(node.execute("SET x=1"));
  await returnsAlone(world, node);
  await other.start();
  await world.until(() => node.node.undecided() === null);
  expect(node.store.get("x")).not.toBeNull();
});

test("after a restart, asking a node for commands of unknown commit status wakes the quiesced cluster", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  await world.answer(node.execute("SET x=1"));
  for (const machine of world.machines) machine.crash();
  for (const machine of world.machines) await machine.start({ quiet: true });
  await world.run(5000);
  expect(node.node.isQuiesced).toBe(true);
  expect(openIndexes(node)).toHaveLength(1);
  await world.run(5000);
  expect(node.node.undecided()).toBeNull();
  expect(node.store.get("x")).not.toBeNull();
});

test("a command stops counting as possibly committed once a new leader overwrites it", async () => {
  const world = await cluster();
  const { leader } = world;
  const [one, other] = world.followers as [Machine, Machine];
  await world.run(2000);
  world.isolate(leader);
  const lost = leader.execute("SET x=1", { timeoutMs: 100 });
  await expect(world.answer(lost)).rejects.toMatchObject({ details: { outcome: "unknown" } });
  leader.crash();
  await leader.start();
  expect(openIndexes(leader)).toHaveLength(1);
  await world.until(() => one.leads || other.leads);
  await world.answer(one.execute("SET y=1"));
  world.heal();
  await world.until(() => leader.node.undecided() === null);
  expect(leader.log).toEqual(["SET y=1"]);
});

test("applied state is flushed within about a second, even if no further write follows", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  await world.answer(node.execute("SET x=1"));
  await world.run(1200);
  await returnsAlone(world, node);
  expect(node.node.undecided()).toBeNull();
  expect(node.store.get("x")).not.toBeNull();
});

test("applied state is flushed within about a second under a light, steady load", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  const indexes: number[] = [];
  for (let i = 0; i < 60; i++) {
    indexes.push((await world.answer(node.execute(`SET k${i}=1`))).index);
    await world.run(50);
  }
  await returnsAlone(world, node);
  // The test writes 20 commands per second, so this limit allows a little over one second of unflushed commands.
  expect(openIndexes(node).length).toBeLessThan(25);
  expect(openIndexes(node).at(-1)).toBe(indexes.at(-1));
});

test("an idle node flushes once after its last command, and then writes nothing", {
  tags: "long",
}, async () => {
  const world = await cluster(["A", "B", "C"], { timings: RARE_HEARTBEATS });
  const written = () =>
    world.machines.map(({ node }) => node.metrics().find(({ name }) => name === "write_groups_total")!.value);
  await world.run(3000);
  const before = written();
  await world.run(60_000);
  expect(written()).toEqual(before);
  await world.answer(world.leader.execute("SET x=1"));
  await world.run(60_000);
  // One write for the command's entry, and one for the applied state.
  expect(written()).toEqual(before.map((count) => count + 2));
});
