import { expect, test } from "vitest";
import type { Machine } from "./support/machine.ts";
import { untilVoters } from "./support/members.ts";
import { objectCluster, rest, watchRpcs } from "./support/objects.ts";
import { evict, isQuiet } from "./support/quiet.ts";
import type { World } from "./support/world.ts";

/** Tests a Durable Object whose join was interrupted: it has a part of the log, but no leader knows of it. */

/** Starts the Durable Object `id`, which asks to join. */
async function joinAsDurableObject(world: World, id: string): Promise<Machine> {
  const { options, limits } = world.machine("A");
  const machine = Object.assign(world.add(id, ["A", "B", "C"]), {
    options,
    limits,
    listsIds: true,
    joins: {},
  });
  await machine.start();
  return machine;
}

/**
 * Returns a cluster that has lost the entry that added D. D is cut off, and holds the entries before that one. With
 * `listsD`, the members have D in their peer lists, as under one `RAFT_NODES`.
 */
async function withInterruptedJoin(listsD: boolean) {
  const world = await objectCluster();
  for (const machine of world.machines) {
    machine.options = { ...machine.options, isDurableObject: () => true };
    machine.limits = { ...machine.limits, maxMessageEntries: 1 };
    if (listsD) machine.peers = [...machine.peers, "D"];
  }
  await evict(...world.machines);
  const { leader, followers } = world;
  const { lastIndex } = leader.raft;
  world.fate = ({ from, body }) =>
    from === leader && body.includes(`"index":${lastIndex + 1},`) ? "lost" : "arrives";
  for (const follower of followers) world.part(leader, follower);
  const D = await joinAsDurableObject(world, "D");
  await world.until(() => D.raft.appliedIndex === lastIndex);
  world.isolate(D);
  await world.answer(followers[0]!.read());
  await world.until(() => isQuiet(D), 20_000);
  await rest(world);
  expect([leader.raft.lastIndex, D.raft.lastIndex]).toEqual([lastIndex + 1, lastIndex]);
  return { world, D, member: followers[0]! };
}

test("a Durable Object whose join was interrupted repeats its request when it is started again", async () => {
  const { world, D } = await withInterruptedJoin(false);
  world.heal();
  await evict(D);
  await untilVoters(world, "A", "B", "C", "D");
});

test("a Durable Object that gave up an interrupted join repeats its request when a leader contacts it", async () => {
  const { world } = await withInterruptedJoin(true);
  world.heal();
  await untilVoters(world, "A", "B", "C", "D");
});

test("a Durable Object whose join was interrupted does not keep a cluster without a majority awake", async () => {
  const { world, D, member } = await withInterruptedJoin(true);
  for (const machine of world.machines) if (machine !== D && machine !== member) machine.crash();
  world.heal();
  await evict(D);
  await world.run(60_000);
  const rpcs = watchRpcs(world);
  await world.run(60_000);
  expect(rpcs).toEqual([]);
});
