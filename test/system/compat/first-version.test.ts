import { describe, expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { join, remove } from "../../support/virtual/members.ts";
import { isCaughtUp, World } from "../../support/virtual/world.ts";
import { nodeCodeOf, releasesMissing } from "./support/release.ts";

/** Tests upgrades of a cluster that 0.12 has left at the first cluster version, because a listed peer was absent. */

const patient = { heartbeatMs: 50, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 3000 };

/** Starts all nodes but the last on 0.12. A leads whenever it runs. */
async function youngCluster(ids: string): Promise<World> {
  const code = await nodeCodeOf<Machine["code"]>("0.12");
  const timings = Object.fromEntries([...ids.slice(1)].map((id) => [id, patient]));
  const world = new World([...ids], { timings });
  const started = world.machines.slice(0, -1);
  for (const machine of started) await restart(machine, code);
  await world.until(() => started.every((machine) => isCaughtUp(world, machine)));
  await world.answer(world.leader.execute("SET early=1"));
  expect([world.leader.id, world.leader.raft.level]).toEqual(["A", 1]);
  return world;
}

async function restart(machine: Machine, code: Machine["code"]): Promise<void> {
  if (machine.isUp) machine.crash();
  machine.code = code;
  await machine.start();
}

const keysOf = (machine: Machine): string[] => [...machine.store.scanKeys("")];

describe.skipIf(releasesMissing !== null)("a cluster of 0.12 at the first version", () => {
  test("keeps its data through an upgrade with a member down and an uncommitted tail, and through a rollback", async () => {
    const world = await youngCluster("ABCDE");
    const [A, B, C, D, E] = world.machines as [Machine, Machine, Machine, Machine, Machine];
    const [released, current] = [A.code, E.code];
    D.crash();
    await world.answer(A.execute("SET late=1"));
    world.isolate(A);
    A.execute("SET tail=1");
    await world.run(20);
    expect(A.raft.durableIndex).toBeGreaterThan(A.raft.commitIndex);

    for (const machine of [A, B, C]) await restart(machine, current);
    world.heal();
    await world.until(() => [A, B, C].every((one) => isCaughtUp(world, one) && one.raft.level === 6));
    await world.answer(world.leader.execute("SET upgraded=1"));

    // D returns on 0.12 with a log of the first version. E starts for the first time, and F joins.
    await D.start();
    await E.start();
    await world.until(() => isCaughtUp(world, E));
    await join(world, "F", "A");
    const expectAllKeys = async () => {
      await world.until(() => world.machines.every((machine) => isCaughtUp(world, machine)));
      for (const machine of world.machines)
        expect(keysOf(machine), machine.id).toEqual(["early", "late", "tail", "upgraded"]);
    };
    await expectAllKeys();
    for (const machine of world.machines) await restart(machine, released);
    await expectAllKeys();
  });

  test("explains through a current follower why its leader cannot remove a member yet", async () => {
    const world = await youngCluster("ABCDE");
    const [A, B, , D, E] = world.machines as [Machine, Machine, Machine, Machine, Machine];
    // The restart makes A forget which release D runs.
    D.crash();
    await restart(A, A.code);
    await restart(B, E.code);
    await world.until(() => A.leads && isCaughtUp(world, B));
    await expect(remove(world, B, "D")).rejects.toMatchObject({
      code: "older-members",
      status: 409,
      message: "cannot remove node D: a member has not responded; start it, or try again in ten minutes",
    });
  });
});
