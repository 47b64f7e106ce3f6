import { describe, expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { evict, isQuiesced, quiescedCluster } from "../../support/virtual/quiescence.ts";
import type { World } from "../../support/virtual/world.ts";
import { cluster } from "../../support/virtual/world.ts";

/** Tests what wakes a quiesced cluster, and what does not. */

const limits = { quiesceAfterMs: 2000 };

const up = (world: World) => world.machines.filter((machine) => machine.isUp);

/** Counts the RPCs between the nodes during `ms`. */
async function callsIn(world: World, ms: number): Promise<number> {
  let calls = 0;
  world.fate = () => {
    calls++;
    return "arrives";
  };
  await world.run(ms);
  world.fate = () => "arrives";
  return calls;
}

test("a quiesced cluster sends no RPC and runs no loop turn for an hour", async () => {
  const world = await quiescedCluster();
  const turns = world.machines.map((machine) => machine.turns);
  expect(await callsIn(world, 3_600_000)).toBe(0);
  expect(world.machines.map((machine) => machine.turns)).toEqual(turns);
});

test("health, status and metrics requests do not wake a quiesced cluster, but a leader-only request wakes it", async () => {
  const world = await quiescedCluster();
  const [follower] = world.followers as [Machine];
  for (const { node } of world.machines) {
    expect(node.health()).toEqual({ healthy: true, quiet: true });
    node.status(10);
    node.metrics();
    node.metricFamilies();
  }
  expect(await callsIn(world, 10_000)).toBe(0);
  await expect(world.answer(follower.execute("SET x=1", { forward: false }))).rejects.toMatchObject({
    code: "not-leader",
  });
  await world.until(() => !world.machines.some(isQuiesced));
});

test("asking an evicted node for the leader's address wakes the cluster, so that the node learns the leader", async () => {
  const world = await quiescedCluster();
  await evict(...world.machines);
  const [first] = world.machines as [Machine];
  expect(first.node.addresses().leader).toBeNull();
  await world.until(() => first.node.addresses().leader !== null);
});

describe("clients that disable forwarding", () => {
  async function findLeader(world: World): Promise<void> {
    for (let round = 0; round < 20; round++) {
      for (const machine of up(world)) {
        const outcome = await world.answer(machine.execute("SET x=1", { forward: false })).catch(() => null);
        if (outcome !== null) return;
      }
      await world.run(200);
    }
    throw new Error("no node leads");
  }

  test("a client that disables forwarding finds a new leader after the quiesced leader crashed", async () => {
    const world = await quiescedCluster();
    world.leader.crash();
    await findLeader(world);
  });

  test("a client that disables forwarding finds a leader after all nodes were evicted", async () => {
    const world = await quiescedCluster();
    await evict(...world.machines);
    await findLeader(world);
  });
});

test("a command sent to a follower that was evicted from memory does not depose the leader that stayed in memory", async () => {
  for (const ids of [
    ["A", "B", "C"],
    ["A", "B", "C", "D", "E"],
  ]) {
    const world = await quiescedCluster(ids);
    const { leader, followers } = world;
    const { term } = leader.status;
    await evict(...followers);
    await world.answer(followers[0]!.execute("SET x=1"));
    expect(leader.status).toMatchObject({ state: "Leader", term });
  }
});

test("a member that takes longer to answer than a heartbeat does not keep the cluster awake", async () => {
  const world = await cluster(undefined, { limits });
  const [far] = world.followers as [Machine];
  world.fate = ({ from }, to) => (from === far || to === far ? { afterMs: 150 } : "arrives");
  await world.until(() => world.machines.every(isQuiesced));
  const { term } = world.leader.status;
  await world.run(60_000);
  await world.answer(far.execute("SET x=1"));
  expect(world.leader.status.term).toBe(term);
});

test("RPCs from a non-member do not wake a quiesced cluster", async () => {
  const world = await quiescedCluster();
  const [gone] = world.followers as [Machine];
  gone.crash();
  await world.run(120_000);
  const outsider = world.add(
    "D",
    up(world).map(({ id }) => id),
    gone.address,
  );
  await outsider.start();
  await world.run(5000);
  expect(
    up(world)
      .filter((machine) => machine !== outsider)
      .every(isQuiesced),
  ).toBe(true);
});

test("a member that restarts in a quiesced cluster catches up on the entries that it missed", async () => {
  const world = await quiescedCluster();
  const [gone] = world.followers as [Machine];
  gone.crash();
  await world.answer(world.leader.execute("SET x=1"));
  await world.run(120_000);
  expect(up(world).every(isQuiesced)).toBe(true);
  const { term } = world.leader.status;
  await gone.start();
  await world.until(() => world.machines.every(isQuiesced));
  expect(gone.status).toMatchObject({ term, log: [{ cmd: "SET x=1" }] });
});

test("a quiesced leader that is stopped transfers leadership to a live follower", async () => {
  const world = await quiescedCluster(["A", "B", "C", "D", "E"]);
  const { leader } = world;
  const [first] = leader.status.raft.peers;
  world.machine(first!.id!).crash();
  let isStopped = false;
  void leader.node.stop().then(() => {
    isStopped = true;
  });
  await world.until(() => isStopped);
  const events = leader.events.map(({ type }) => type);
  expect(events).toContain("transfer-started");
  expect(events).not.toContain("transfer-aborted");
  await world.until(() => up(world).some((machine) => machine !== leader && machine.leads), 50);
});
