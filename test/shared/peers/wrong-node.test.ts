import { expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { cluster, isCaughtUp } from "../../support/virtual/world.ts";

/** Tests that a node gives up a connection that does not lead to the intended peer. */

test.each([
  ["another member", "member"],
  ["the node itself", "self"],
  ["a node that refuses it", { status: 403, body: '{"code":"foreign-cluster"}' }],
  ["a stopped node", { status: 503, body: '{"code":"stopped"}' }],
  ["another kind of server", { status: 200, body: "<html>" }],
] as const)("a leader reaches its follower again after its connection has led to %s", async (_, there) => {
  const world = await cluster();
  const { leader } = world;
  const [moved, other] = world.followers as [Machine, Machine];
  let isOpen = true;
  leader.onCloseIdle = (address) => {
    if (address === moved.address) isOpen = false;
  };
  if (typeof there === "string") {
    const wrong = there === "self" ? leader : other;
    world.balancers.set(moved.address, () => (isOpen ? wrong : moved).address);
  } else world.fate = (_rpc, to) => (isOpen && to === moved ? { reply: there } : "arrives");
  await world.until(() => !isOpen && isCaughtUp(world, moved), 400);
});

test("connections stay open while peers answer, or are only overloaded", async () => {
  const world = await cluster();
  const closed: string[] = [];
  for (const machine of world.machines) machine.onCloseIdle = (address) => closed.push(address);
  await world.run(1_000);
  world.fate = () => ({ reply: { status: 429, body: "{}" } });
  await world.run(300);
  expect(closed).toEqual([]);
});
