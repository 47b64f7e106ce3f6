import { expect, test } from "vitest";
import type { JoinOptions } from "../../../../shared/peers/wire/exchange.ts";
import { withoutChecksum } from "../../../support/virtual/by-hand.ts";
import { join, membersAt, remove, rolesOf, untilVoters } from "../../../support/virtual/members.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

/**
 * Starts node D, which asks to join with the options `first` while the leader cannot reach it. The returned function
 * switches D to the options `later` within the same incarnation, as a deployment does to a Durable Object.
 */
async function applicant(world: World, first: JoinOptions, later: JoinOptions): Promise<() => void> {
  const { leader } = world;
  const receive = leader.receive.bind(leader);
  leader.receive = (body) =>
    receive(
      withoutChecksum(body).replace(`"joins":${JSON.stringify(later)}`, `"joins":${JSON.stringify(first)}`),
    );
  let callsBack = 0;
  world.fate = (_rpc, to) => {
    if (to?.id !== "D") return "arrives";
    callsBack++;
    return { failure: "refused" };
  };
  await join(world, "D", leader.id, later);
  await world.until(() => callsBack > 1);
  return () => {
    leader.receive = receive;
    world.heal();
  };
}

test("a joining node is added once it withdraws its request to replace an already removed member", async () => {
  const world = await cluster();
  const { id: gone } = world.followers[0]!;
  const deploy = await applicant(world, { replaces: gone }, {});
  await remove(world, world.leader, gone);
  deploy();
  await untilVoters(world, ...["A", "B", "C", "D"].filter((id) => id !== gone));
});

test("a member is not removed if the joining node withdraws its request to replace that member", async () => {
  const world = await cluster();
  const deploy = await applicant(world, { replaces: world.followers[0]!.id }, {});
  deploy();
  await world.run(5000);
  await untilVoters(world, "A", "B", "C", "D");
});

test("a joining node is not promoted if its latest join request asks to remain a learner", async () => {
  const world = await cluster();
  const deploy = await applicant(world, {}, { stays: true });
  deploy();
  await world.run(5000);
  expect(rolesOf(await membersAt(world, world.leader))).toContain("D learner");
});

test.each([
  { founders: ["A", "B"], via: ["A"] },
  { founders: ["A", "B", "C"], via: ["A"] },
  { founders: ["A", "B", "C"], via: ["A", "B"] },
  { founders: ["A", "B", "C"], via: ["A", "B", "C"] },
])("a node joins through $via if it starts before $founders have bootstrapped", async ({ founders, via }) => {
  const world = new World(founders);
  for (const machine of world.machines) await machine.start();
  const D = world.add("D", via);
  D.joins = {};
  world.fate = ({ body }) => (body.includes("RequestVote") ? "lost" : "arrives");
  await D.start();
  await world.run(200);
  expect(world.leaders).toEqual([]);
  world.heal();
  await world.until(() => isCaughtUp(world, D));
  await untilVoters(world, ...founders, "D");
});
