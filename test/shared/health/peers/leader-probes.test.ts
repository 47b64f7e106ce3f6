import { expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import { isQuiesced, quiescedCluster } from "../../../support/virtual/quiescence.ts";
import type { Fate, World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

const isHealthy = (machine: Machine) => machine.node.health().healthy;

function block(world: World, sender: Machine, fate: Fate): void {
  const { leader } = world;
  world.fate = ({ from }, to) => (from === sender && to === leader ? fate : "arrives");
}

test.each<[string, Fate]>([
  ["refuses connections", { failure: "refused" }],
  ["does not answer", "lost"],
  ["has a name that cannot be resolved", { failure: "unresolved" }],
  ["answers with status 502", { reply: { status: 502, body: "Bad Gateway" } }],
])("an idle follower reports that its leader's address %s, and recovers", async (problem, fate) => {
  const world = await cluster();
  const { leader } = world;
  const [node, other] = world.followers as [Machine, Machine];
  block(world, node, fate);
  await world.until(() => !isHealthy(node), 4000);
  const reason = `this node receives heartbeats from leader ${leader.id} but cannot reach it: ${leader.address} ${problem}`;
  expect(node.node.health()).toEqual({ healthy: false, reason });
  expect([leader, other].map(isHealthy)).toEqual([true, true]);
  await expect(world.answer(node.execute("SET x=1", { timeoutMs: 500 }))).rejects.toThrow(reason);
  await expect(world.answer(node.read({ timeoutMs: 500 }))).rejects.toThrow(reason);
  world.heal();
  await world.until(() => isHealthy(node), 2500);
});

test("a follower whose leader's address leads to another node is not healthy", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node, other] = world.followers as [Machine, Machine];
  world.balancers.set(leader.address, () => other.address);
  await world.until(() => !isHealthy(node), 4000);
  expect(node.node.health()).toMatchObject({ reason: expect.stringContaining(leader.address) });
  world.balancers.clear();
  await world.until(() => isHealthy(node), 2500);
});

test("a follower that has never been able to reach its leader names the leader's address in its problem report", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node] = world.followers as [Machine];
  node.crash();
  block(world, node, { failure: "refused" });
  await node.start();
  await world.run(4000);
  const reason = expect.stringContaining(`cannot reach it: ${leader.address} refuses connections`);
  expect(node.node.health()).toEqual({ healthy: false, reason });
  world.heal();
  await world.until(() => isHealthy(node), 2500);
});

test("a follower stays healthy if one probe of its leader is lost, and sends no probes while it forwards commands", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  let probes = 0;
  world.fate = ({ from, body }) =>
    from === node && body.includes('"messages":[]') && ++probes === 1 ? "lost" : "arrives";
  await world.until(() => probes === 3 || !isHealthy(node));
  expect(isHealthy(node)).toBe(true);
  for (let put = 0; put < 10; put++) {
    await world.answer(node.execute("SET x=1"));
    await world.run(300);
  }
  expect(probes).toBe(3);
});

test("a quiesced cluster sends no RPCs and is healthy, even after a follower could not reach its leader", async () => {
  const world = await quiescedCluster();
  const [node] = world.followers as [Machine];
  block(world, node, { failure: "refused" });
  await world.answer(world.leader.execute("SET x=1"));
  await world.until(() => world.machines.every(isQuiesced), 3000);
  let rpcs = 0;
  world.fate = () => {
    rpcs++;
    return "arrives";
  };
  expect(node.node.health()).toEqual({ healthy: true, quiet: true });
  await world.run(60_000);
  expect(rpcs).toBe(0);
});
