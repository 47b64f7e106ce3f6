import { describe, expect, test } from "vitest";
import { EmbeddedNode } from "../../../../shared/node/embedded-node.ts";
import { NO_CONTACT_MS } from "../../../../shared/replica/defaults.ts";
import type { Machine, Rpc } from "../../../support/virtual/machine.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

/** A node is healthy when it has applied what its leader had committed one election timeout ago. */

/** Allow only one entry in flight, so that catching up over a slow link takes a long time. */
const limits = { maxMessageEntries: 1, maxInflightMessages: 1 };

const isHealthy = ({ node }: Machine): boolean => node.health().healthy;
const hasEntries = ({ body }: Rpc): boolean => body.includes('"entries":[{');
const asksForSnapshot = ({ body }: Rpc): boolean => body.includes("SnapshotRequest");
const readStale = ({ node, store }: Machine): Promise<boolean> =>
  new EmbeddedNode(node, store).readStale((one) => one.get("k0") !== null);

/** Runs until `node` is healthy, and returns what it had applied at that moment. */
async function appliedWhenHealthy(world: World, node: Machine): Promise<number> {
  await world.until(() => isHealthy(node));
  return node.raft.appliedIndex;
}

describe("follower health", () => {
  test("a restarted follower on a slow link is unhealthy until it has caught up", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A", "B", "C"], { limits });
    const [node] = world.followers as [Machine];
    await write(world, 1);
    await world.run(2000);
    node.crash();
    await write(world, 50);
    await world.run(2000);
    world.fate = (call, to) => (to === node && hasEntries(call) ? { afterMs: 200 } : "arrives");
    await node.start();
    const healthy = appliedWhenHealthy(world, node);
    expect(await healthy).toBe(world.leader.raft.commitIndex);
    expect(node.node.leaderContactMs()).toBeLessThan(500);
  });

  test("a lagging follower reports itself unhealthy, but serves stale reads and reports their age", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A", "B", "C"], { limits });
    const [node] = world.followers as [Machine];
    await write(world, 1);
    world.fate = (call, to) => (to === node && hasEntries(call) ? { afterMs: 200 } : "arrives");
    await write(world, 50);
    await world.run(4000);
    expect(node.node.health()).toEqual({
      healthy: false,
      reason: expect.stringMatching(/catching up: \d+ /),
    });
    expect(await readStale(node)).toBe(true);
    expect(node.node.leaderContactMs()).toBeGreaterThan(2000);
    expect(await appliedWhenHealthy(world, node)).toBe(world.leader.raft.commitIndex);
  });

  test("all nodes stay healthy under load, also one that is 300 ms away", { tags: "long" }, async () => {
    const world = await cluster();
    const { leader } = world;
    const [far] = world.followers as [Machine];
    world.fate = ({ from }, to) => (to === far || from === far ? { afterMs: 300 } : "arrives");
    await world.run(2000);
    for (let n = 0; n < 1000; n++) {
      leader.execute(`SET k=${n}`);
      await world.run(5);
      for (const { node } of world.machines) expect(node.health()).toEqual({ healthy: true });
    }
    expect(leader.raft.commitIndex).toBeGreaterThan(990);
  });

  test("an idle cluster still quiesces", async () => {
    const world = await cluster(["A", "B", "C"], { limits: { quiesceAfterMs: 2000 } });
    await write(world, 20);
    await world.until(() => world.machines.every(({ node }) => node.isQuiesced), 10_000);
    for (const { node } of world.machines) expect(node.health()).toEqual({ healthy: true, quiet: true });
  });
});

test("a follower that is slow to apply is unhealthy, although its log is complete", {
  tags: "long",
}, async () => {
  const timing = { heartbeatMs: 10, electionTimeoutMinMs: 50, electionTimeoutMaxMs: 100 };
  const world = await cluster(["A", "B", "C"], { timings: { A: timing, B: timing, C: timing } });
  const [node] = world.followers as [Machine];
  node.store.prepare = () => false;
  const { index } = await world.answer(world.leader.execute("SET k=1"));
  await world.until(() => node.raft.commitIndex === index);
  expect(isHealthy(node)).toBe(true);
  await world.until(() => !isHealthy(node), 2000);
  expect(node.node.health()).toMatchObject({ reason: expect.stringContaining("not applied yet") });
  expect(node.raft).not.toHaveProperty("lacksEntries");
});

describe("a node without data", () => {
  async function expectNoData(node: Machine): Promise<void> {
    expect(isHealthy(node)).toBe(false);
    const noData = { code: "no-data", status: 503 };
    await expect(readStale(node)).rejects.toMatchObject(noData);
    await expect(node.node.backup({ stale: true, timeoutMs: 1000, forward: true })).rejects.toMatchObject(
      noData,
    );
  }

  async function join(world: World): Promise<Machine> {
    const node = world.add("D", ["A"]);
    node.joins = { stays: true };
    await node.start();
    return node;
  }

  test("a node answers stale reads with `no-data` while it receives its first snapshot", async () => {
    const world = await cluster(["A"], { compaction });
    await write(world, 200);
    await world.run(5000);
    world.fate = (call) => (asksForSnapshot(call) ? "lost" : "arrives");
    const node = await join(world);
    await world.until(() => node.eventsOf("snapshot-begun").length > 0);
    await world.run(3000);
    expect(node.node.health()).toMatchObject({ reason: "it is receiving a snapshot from leader A" });
    await expectNoData(node);
    world.heal();
    await world.until(() => isHealthy(node));
    expect(await readStale(node)).toBe(true);
  });

  test("a new node with only the start of the log answers stale reads with `no-data`, even after a restart", async () => {
    const world = await cluster(["A"], { limits });
    await write(world, 50);
    world.fate = (call) => (hasEntries(call) ? { afterMs: 200 } : "arrives");
    const node = await join(world);
    await world.until(() => node.raft.appliedIndex > 20);
    await expectNoData(node);
    node.crash();
    await node.start();
    await world.until(() => node.raft.appliedIndex > 30);
    await expectNoData(node);
    await world.until(() => isHealthy(node));
    expect(await readStale(node)).toBe(true);
  });

  test.each([
    ["was down", true],
    ["was cut off", false],
  ])(
    "an initial member that %s during the first writes responds with `no-data` until it has caught up",
    { tags: "long" },
    async (_name, isDown) => {
      const world = await cluster(["A", "B", "C"], { compaction });
      const [node] = world.followers as [Machine];
      await world.run(5000);
      expect(await readStale(node)).toBe(false);
      if (isDown) node.crash();
      else world.isolate(node);
      await write(world, 100);
      await world.run(4000);
      await write(world, 100);
      world.heal();
      world.fate = (call) => (asksForSnapshot(call) ? "lost" : "arrives");
      if (isDown) await node.start();
      await world.until(() => node.eventsOf("snapshot-begun").length > 0);
      await expectNoData(node);
      world.heal();
      await world.until(() => isHealthy(node));
      expect(await readStale(node)).toBe(true);
    },
  );

  test("a node that has not found a cluster answers stale reads with `no-data`", async () => {
    const world = new World(["A", "B", "C"]);
    await world.machine("A").start();
    await world.run(2000);
    await expectNoData(world.machine("A"));
  });
});

test("a node that already has data is unhealthy while it receives a snapshot, but serves stale reads of unknown age", {
  tags: "long",
}, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  const [node] = world.followers as [Machine];
  await write(world, 5);
  await world.run(2000);
  node.crash();
  await write(world, 100);
  await world.run(4000);
  await write(world, 100);
  world.fate = (call) => (asksForSnapshot(call) ? "lost" : "arrives");
  await node.start();
  await world.until(() => node.eventsOf("snapshot-begun").length > 0);
  expect(isHealthy(node)).toBe(false);
  expect(await readStale(node)).toBe(true);
  expect(node.node.leaderContactMs()).toBe(NO_CONTACT_MS);

  // Crash the other follower. The leader still reaches a majority, but cannot commit while `node` waits for its snapshot.
  const { leader } = world;
  world.followers.find((one) => one !== node)!.crash();
  await world.run(3000);
  const reason = expect.stringMatching(
    new RegExp(`^leader ${leader.id} cannot replicate to a majority.*${node.id} at \\S+ is missing`),
  );
  expect(leader.node.health()).toEqual({ healthy: false, reason });
  world.heal();
  await world.until(() => isHealthy(node) && isHealthy(leader));
});

test("an isolated learner forgets its leader, ends its blocking reads, and still serves stale reads", async () => {
  const world = await cluster();
  const node = world.add("D", ["A"]);
  node.joins = { stays: true };
  await node.start();
  await write(world, 1);
  await world.until(() => isCaughtUp(world, node) && isHealthy(node));
  const wait = new Waiting(node.node.wait((wake) => node.store.onChange("x", wake), { waitMs: 300_000 }));
  world.isolate(node);
  expect(await world.answer(wait, 1500)).toBe("leader-change");
  expect([node.status.leader, node.node.leaderContactMs(), isHealthy(node)]).toEqual([null, null, false]);
  expect(await readStale(node)).toBe(true);
  world.heal();
  await world.until(() => isHealthy(node), 2000);
});
