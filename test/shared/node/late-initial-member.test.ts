import { expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { isCaughtUp, World } from "../../support/virtual/world.ts";

/** Tests an initial member that missed the bootstrap and returns after another voter has joined. */

function initialMembers() {
  const world = new World(["A", "B", "C"]);
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  return { world, A, B, C };
}

/** Bootstraps a cluster of A, B and C, in which C gets no entry and crashes. Then D joins and becomes the leader. */
async function growWithoutC(world: World): Promise<Machine> {
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  world.fate = ({ from, body }, to) =>
    (from === C || to === C) && /AppendEntries|RequestVote/.test(body) ? "lost" : "arrives";
  await world.until(() => A.knowsAll && B.knowsAll);
  await world.run(1000);
  C.crash();
  const D = world.add("D", ["A"]);
  D.joins = {};
  await D.start();
  await world.run(5000);
  world.part(A, B);
  await world.until(() => D.leads);
  world.heal();
  return D;
}

test("an initial member with an empty log discovers a newly joined voter through the other initial members", {
  tags: "long",
}, async () => {
  const { world, A, B, C } = initialMembers();
  for (const machine of world.machines) await machine.start();
  const D = await growWithoutC(world);
  A.crash();
  B.crash();
  D.execute("SET x=1");
  await world.until(() => !D.leads);
  A.peers = ["B", "C", "D"];
  await A.start();
  await world.run(1000);
  await C.start();
  expect(C.raft.lastIndex).toBe(0);
  await world.until(() => D.leads && isCaughtUp(world, C), 30_000);
});

test("an initial member with an abandoned bootstrap entry votes for a newly joined voter if no other node can win", {
  tags: "long",
}, async () => {
  const { world, A, B, C } = initialMembers();
  world.fate = ({ from, body }) =>
    (from === C ? /"AppendEntries"/ : /"RequestVote"/).test(body) ? "lost" : "arrives";
  for (const machine of world.machines) await machine.start();
  await world.until(() => C.leads);
  await world.run(5);
  const D = await growWithoutC(world);
  A.crash();
  B.crash();
  D.execute("SET x=1");
  await world.until(() => !D.leads);
  await A.start();
  await C.start();
  expect(C.raft.lastIndex).toBeGreaterThan(0);
  expect(C.raft.clusterId).toBeNull();
  await world.until(() => D.leads && isCaughtUp(world, C), 30_000);
});

test("a member with an empty log does not leave its cluster if it finds a foreign cluster at another voter's address", {
  tags: "long",
}, async () => {
  const { world, A, B, C } = initialMembers();
  for (const machine of world.machines) await machine.start();
  const D = await growWithoutC(world);
  for (const machine of [A, B, D]) machine.crash();
  await world.run(100);
  await world.add("X", [], D.address).start();
  await A.start();
  await C.start();
  await world.run(5000);
  expect(C.node.isOutside).toBe(false);
});
