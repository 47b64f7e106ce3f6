import { expect, test } from "vitest";
import { defaultTimings, labTimings } from "../../../shared/replica/defaults.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { cluster, isCaughtUp, World } from "../../support/virtual/world.ts";

/** Tests how soon a new cluster serves requests after the last node in the peer list has started. */

/** The election timeout is so long that it never starts an election in these tests. */
const LONG_TIMEOUT = { heartbeatMs: 100, electionTimeoutMinMs: 60_000, electionTimeoutMaxMs: 61_000 };
/** Enough time for a few round trips, and for the pauses between the RPCs that identify peers. */
const SOON_MS = 80;

function longTimeoutWorld(ids: string): World {
  return new World([...ids], { timings: Object.fromEntries([...ids].map((id) => [id, LONG_TIMEOUT])) });
}

function causesOf(machine: Machine): string[] {
  return machine.eventsOf("candidate").map(({ cause }) => cause);
}

test.each(["A", "BA", "ABC", "ACB", "BAC", "BCA", "CAB", "CBA", "ECADB"])(
  "nodes that start in the order %s accept a write soon after the last node has started",
  { tags: "long" },
  async (order) => {
    for (const gapMs of [0, 3, 150, 2500]) {
      const world = longTimeoutWorld(order);
      for (const machine of world.machines) {
        await world.run(gapMs);
        await machine.start();
      }
      await world.answer(world.machines.at(-1)!.execute("SET x=1"), SOON_MS);
      expect(world.machines.flatMap(causesOf)).toEqual(["founding"]);
      expect(world.leader.status).toMatchObject({ node: "A", term: 1 });
      await world.until(() => world.machines.every(({ knowsAll }) => knowsAll), SOON_MS);
    }
  },
);

test("a peer that starts while an RPC to it is failing is contacted again soon", async () => {
  const world = longTimeoutWorld("AB");
  const [A, B] = world.machines as [Machine, Machine];
  await A.start();
  await world.run(5000);
  const post = world.post.bind(world);
  let isFailing = false;
  // Delay the failure of A's RPC, so that B's own RPC reaches A first.
  world.post = (call, settle) => {
    world.post = post;
    isFailing = true;
    post(call, (end) => world.scheduler.after(20, () => A.arrive(() => settle(end))));
  };
  await world.until(() => isFailing);
  await world.run(2);
  await B.start();
  await world.until(() => A.leads, 20 + SOON_MS);
});

test("if the node with the lowest id crashes before it requests votes, the next node bootstraps the cluster", async () => {
  const world = new World(["A", "B", "C"]);
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  world.fate = ({ from, body }) => (from === A && body.includes("RequestVote") ? "lost" : "arrives");
  for (const machine of world.machines) await machine.start();
  await world.run(SOON_MS);
  A.crash();
  await world.answer(C.execute("SET x=1"));
  expect(causesOf(B)).toEqual(["founding"]);
  expect(world.now).toBeLessThan(defaultTimings.electionTimeoutMinMs);
});

test("the cluster bootstraps after an election timeout if the first candidate crashes after the vote", async () => {
  const world = new World(["A", "B", "C"]);
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  for (const machine of world.machines) await machine.start();
  await world.until(() => [B, C].every(({ status }) => status.term === 1));
  A.crash();
  await world.answer(C.execute("SET x=1"));
  expect(causesOf(world.leader).at(-1)).toBe("timeout");
  await A.start();
  await world.until(() => isCaughtUp(world, A));
});

test("if the node with the lowest id has low election priority, the node with the next id bootstraps the cluster", async () => {
  const world = new World(["A", "B", "C"]);
  world.machine("A").options = { electionPriority: "low" };
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.leaders.length > 0);
  expect(world.machines.map(causesOf)).toEqual([[], ["founding"], []]);
});

test("with the `labTimings` preset, a new cluster waits for an election timeout before its first election", async () => {
  const world = await cluster(["A", "B", "C"], { timings: { A: labTimings, B: labTimings, C: labTimings } });
  expect(new Set(world.machines.flatMap(causesOf))).toEqual(new Set(["timeout"]));
});
