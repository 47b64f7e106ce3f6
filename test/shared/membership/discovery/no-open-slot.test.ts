import { describe, expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

/** Tests a node whose peer list names the members of a cluster that has no unclaimed voter slot for it. */

const SAYS =
  /^node D is no member and takes no part: the cluster of node [ABC] at .* was formed without it\. Start it with --join to add it$/;

/** Starts a cluster of A, B and C, and an extra node D whose peer list is `peers`. */
async function withOneMore(peers = ["A", "B", "C"]) {
  const world = await cluster();
  const D = world.add("D", peers);
  await D.start();
  return { world, D };
}

const refusal = (outcome: string) =>
  expect.objectContaining({ code: "not-a-member", status: 503, details: { outcome } });

describe("an extra node that finds no unclaimed voter slot", () => {
  test("an extra node that finds no unclaimed voter slot rejects client requests at once", async () => {
    const { world, D } = await withOneMore();
    const command = D.execute("SET x=1");
    const read = D.read();
    const began = world.now;
    await world.until(() => !command.isPending && !read.isPending);
    expect(world.now - began).toBeLessThan(100);
    for (const request of [command, read, D.execute("SET x=1")]) {
      await world.until(() => !request.isPending);
      expect(() => request.value).toThrow(refusal("none"));
    }
    expect(() => D.node.undecided()).toThrow(refusal("none"));
    expect(D.raft.problem).toMatch(SAYS);
    expect(D.node.health()).toMatchObject({ healthy: false });
    expect(world.leader.raft.problem).toBe(null);
  });

  test("an extra node that finds no unclaimed voter slot quiesces and exchanges no more RPCs", {
    tags: "long",
  }, async () => {
    const { world, D } = await withOneMore();
    await world.run(1_000);
    expect(D.node.isQuiesced).toBe(true);
    const rpcs: string[] = [];
    world.fate = ({ from }, to) => {
      if (from === D || to === D) rpcs.push(`${from.id}>${to?.id}`);
      return "arrives";
    };
    const { turns } = D;
    await world.run(60_000);
    expect(rpcs).toEqual([]);
    expect(D.turns).toBe(turns);
  });

  test("an extra node that finds no unclaimed voter slot does not report its idle time as a late timer", {
    tags: "long",
  }, async () => {
    const { world, D } = await withOneMore();
    await world.until(() => D.node.isOutside);
    await world.run(20_000);
    const command = D.execute("SET x=1");
    await world.until(() => !command.isPending);
    expect(D.eventsOf("late-wake")).toEqual([]);
  });

  test("two extra nodes that find no unclaimed voter slot do not bootstrap a second cluster", {
    tags: "long",
  }, async () => {
    const { world, D } = await withOneMore(["A", "E"]);
    const E = world.add("E", ["A", "D"]);
    await E.start();
    await world.run(30_000);
    for (const { raft } of [D, E]) expect(raft.clusterId).toBe(null);
  });

  test("an extra node that found no unclaimed voter slot tries again when a restarted peer contacts it", async () => {
    const { world, D } = await withOneMore(["A"]);
    await world.until(() => D.node.isOutside);
    const A = world.machine("A");
    for (const id of ["A", "B", "C"]) world.machine(id).crash({ wipe: true });
    A.peers = ["D"];
    await A.start();
    await world.until(() => D.knowsAll);
    await world.answer(D.execute("SET x=1"));
  });
});

test("a member whose peer list has an extra node keeps working, and contacts that node at most once", {
  tags: "long",
}, async () => {
  const { world, D } = await withOneMore();
  const [follower] = world.followers as [Machine];
  follower.crash();
  follower.peers = ["A", "B", "C", "D"].filter((id) => id !== follower.id);
  let rpcs = 0;
  world.fate = ({ from }, to) => {
    if (from === follower && to === D) rpcs++;
    return "arrives";
  };
  await follower.start();
  await world.until(() => isCaughtUp(world, follower));
  await world.run(30_000);
  expect(rpcs).toBe(1);
  expect(follower.raft.problem).toBe(null);
});
