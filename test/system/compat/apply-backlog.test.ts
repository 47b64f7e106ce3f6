import { describe, expect, test } from "vitest";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import { create, ONE } from "../../shared/store/locks/commands.ts";
import { renew, send } from "../../support/virtual/locks.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { Waiting } from "../../support/virtual/waiting.ts";
import { isCaughtUp, World } from "../../support/virtual/world.ts";
import { nodeCodeOf, releasesMissing } from "./support/release.ts";

const COMMANDS_PER_NODE = 30;
const PUT = encodeOperations({
  atomic: false,
  operations: [{ type: "put", key: "k", value: new Uint8Array(1), flags: 0, cas: null }],
});

/** A slow cluster whose first leader is A. The leader has room for one unapplied command. */
async function mixedWorld(oldIds: string): Promise<World> {
  const code = await nodeCodeOf<Machine["code"]>("0.13");
  const patient = { heartbeatMs: 50, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 3000 };
  const world = new World(["A", "B", "C"], { timings: { B: patient, C: patient } });
  for (const machine of world.machines) {
    if (oldIds.includes(machine.id)) machine.code = code;
    machine.options = { backlogLimits: { changes: 1, bytes: 1 } };
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  expect(world.leader.id).toBe("A");
  await send(world, create(ONE, { ttlMs: 10_000 }));
  for (const machine of world.machines) machine.syncMs = 50;
  return world;
}

/** Submits commands at each machine, in several messages. */
async function load(world: World, machines: readonly Machine[]) {
  const put = ({ node }: Machine) =>
    new Waiting(node.execute(OPERATIONS_SCHEMA, PUT, { timeoutMs: 60_000, forward: true }));
  const loads = machines.map((machine) => [put(machine)]);
  for (let count = 1; count < COMMANDS_PER_NODE; count++, await world.run(1))
    for (const [at, machine] of machines.entries()) loads[at]!.push(put(machine));
  return loads;
}

describe.skipIf(releasesMissing !== null).for([
  ["both followers", "BC"],
  ["one follower", "B"],
  ["the leader", "A"],
] as const)("with release 0.13 on %s", { timeout: 60_000 }, ([, oldIds]) => {
  test("waiting commands are applied once each, in order, and renewals pass them", async () => {
    const world = await mixedWorld(oldIds);
    const before = world.leader.status.commitIndex;
    const loads = await load(world, world.machines);
    for (const machine of world.machines) expect(await world.answer(renew(machine, ONE), 400)).toBe(true);
    await world.until(() => loads.flat().every(({ isPending }) => !isPending));
    for (const commands of loads) {
      const indexes = commands.map(({ value }) => value.index);
      expect(indexes).toEqual(indexes.toSorted((a, b) => a - b));
    }
    await world.run(1500);
    expect(world.leader.status.commitIndex - before).toBe(3 * COMMANDS_PER_NODE);
  });

  test.for(["stops", "crashes"])(
    "waiting commands are applied once each after the leader %s",
    async (how) => {
      const world = await mixedWorld(oldIds);
      const { leader, followers } = world;
      const before = leader.status.commitIndex;
      const commands = (await load(world, followers)).flat();
      if (how === "stops") void leader.node.stop();
      else leader.crash();
      await world.until(() => commands.every(({ isPending }) => !isPending));
      await world.run(1500);
      expect(new Set(commands.map(({ value }) => value.index)).size).toBe(commands.length);
      expect(followers[0]!.status.commitIndex - before).toBe(commands.length);
    },
  );
});
