import { describe, expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import { addressOf } from "../../../support/virtual/machine.ts";
import { join, storedAddresses, untilVoters } from "../../../support/virtual/members.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

/**
 * Starts a clone of a member, which the peers reject. By default the clone runs at another address, like a member that has
 * moved.
 */

async function refusedClone(world: World, original: Machine, address = addressOf("clone")): Promise<Machine> {
  const clone = world.add(original.id, original.peers, address);
  clone.joins = original.joins;
  clone.copyDiskOf(original);
  await clone.start();
  await world.until(() => clone.raft.problem?.includes("runs twice") === true);
  // Wait for the clone's in-flight RPCs to reach the other members.
  await world.run(20);
  return clone;
}

async function move(world: World, member: Machine, to: string): Promise<void> {
  member.crash();
  member.address = addressOf(to);
  await member.start();
  await world.run(10_000);
  expect(storedAddresses(world.leader)[member.id]).toBe(member.address);
}

async function expectReplication(world: World, member: Machine): Promise<void> {
  await world.answer(world.leader.execute("SET x=1"));
  await world.until(() => isCaughtUp(world, member));
  expect(member.node.health()).toEqual({ healthy: true });
}

// Test both kinds of member: an initial member is in the peer lists, but a joined member is reachable only at its stored
// address.
describe.each(["a founder", "a member that has joined"])("%s", (kind) => {
  async function withMember(): Promise<[World, Machine]> {
    const world = await cluster();
    const member = kind === "a founder" ? world.followers[0]! : await join(world, "D", "A");
    await untilVoters(world, ...world.machines.map(({ id }) => id));
    await world.run(3000);
    return [world, member];
  }

  test.each([1, 2])(
    "a member that is down is not displaced by %i known clones of its data directory",
    { tags: "long" },
    async (count) => {
      const [world, member] = await withMember();
      const clones = [];
      for (let n = 0; n < count; n++) clones.push(await refusedClone(world, member, addressOf(`clone${n}`)));
      member.crash();
      await world.run(20_000);
      for (const clone of clones) expect(clone.status.leader).toBeNull();
      expect(storedAddresses(world.leader)[member.id]).toBe(member.address);
      await member.start();
      await expectReplication(world, member);
    },
  );

  test("a clone of a member's data directory does not take over if it answers a probe after the member is reachable again", async () => {
    const [world, member] = await withMember();
    const clone = await refusedClone(world, member);
    const { leader } = world;
    let isProbed = false;
    world.fate = ({ from }, to) => {
      if ((from === member || to === member) && !isProbed) return { failure: "refused" };
      if (from !== leader || to !== clone) return "arrives";
      isProbed = true;
      return { afterMs: 1, replyMs: 120 };
    };
    await world.until(() => isProbed);
    await world.run(5000);
    await expectReplication(world, member);
  });

  test("a clone of a member's data directory does not take over if it was made after the member changed its address", async () => {
    const [world, member] = await withMember();
    await move(world, member, "elsewhere");
    await refusedClone(world, member);
    await expectReplication(world, member);
  });

  test.each([
    ["an address change", { restarts: false, timesOut: false }],
    ["an address change and a follower's restart", { restarts: true, timesOut: false }],
    ["a move from an address that times out", { restarts: false, timesOut: true }],
  ])(
    "a clone of a member's data directory does not take over while the member is down, if it was made after %s",
    { tags: "long" },
    async (_, { restarts, timesOut }) => {
      const [world, member] = await withMember();
      if (timesOut) world.fate = (_rpc, to) => (to?.isUp ? "arrives" : "lost");
      await move(world, member, "elsewhere");
      if (restarts) {
        const follower = world.followers.find((one) => one !== member)!;
        follower.crash();
        // Without ids in its peer list, the follower would use the stored address anyway.
        follower.listsIds = true;
        await follower.start();
        await world.run(3000);
      }
      const clone = await refusedClone(world, member);
      member.crash();
      await world.run(20_000);
      expect(clone.status.leader).toBeNull();
      await member.start();
      await world.run(10_000);
      await expectReplication(world, member);
    },
  );

  test("a member can change its address twice while a clone of its data directory is running", {
    tags: "long",
  }, async () => {
    const [world, member] = await withMember();
    await refusedClone(world, member);
    await move(world, member, "elsewhere");
    await move(world, member, "further");
    await expectReplication(world, member);
  });

  test("a clone of a crashed member's data directory takes over if it runs at the member's latest address", {
    tags: "long",
  }, async () => {
    const [world, member] = await withMember();
    await move(world, member, "elsewhere");
    const successor = await refusedClone(world, member, member.address);
    member.crash();
    await world.run(10_000);
    await expectReplication(world, successor);
  });

  test("all peers accept a copy of a crashed member once the member's address has routed to the copy for a while", {
    tags: "long",
  }, async () => {
    const [world, member] = await withMember();
    const successor = await refusedClone(world, member);
    member.crash();
    world.balancers.set(member.address, () => successor.address);
    await world.run(5000);
    world.balancers.clear();
    await world.run(20_000);
    world.leader.crash();
    await world.until(() => world.leaders.length === 1);
  });
});
