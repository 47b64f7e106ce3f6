import { expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

const named = (id: string, seconds: number) =>
  `the disk of node ${id} is slow: a sync took ${seconds} s, and the shortest election timeout is 0.5 s`;
const ADVICE = "; use a faster disk, or raise --election-timeout on all nodes";

async function put(world: World, node: Machine, count: number): Promise<void> {
  for (let n = 0; n < count; n++) await world.answer(node.execute(`SET x=${n}`, { timeoutMs: 20_000 }));
}

test.each([700, 1200])(
  "the leader stays stable and commits writes when every node's sync takes %i ms",
  { tags: "long" },
  async (syncMs) => {
    const world = await cluster();
    const node = world.machine("A");
    for (const machine of world.machines) machine.syncMs = syncMs;
    await put(world, node, 3);
    const { term } = node.status;
    for (let n = 0; n < 10; n++) await world.answer(node.execute("SET y=1"));
    expect(node.status.term).toBe(term);
    for (const machine of world.machines) {
      const text = named(machine.id, syncMs / 1000) + ADVICE;
      expect(JSON.stringify(machine.node.health())).toContain(text);
      expect(machine.eventsOf("notice")).toEqual([{ type: "notice", message: `Warning: ${text}` }]);
    }
    await expect(world.answer(node.execute("SET z=1", { timeoutMs: 100 }))).rejects.toThrow(
      named("A", syncMs / 1000) + ADVICE,
    );
    for (const machine of world.machines) machine.syncMs = 1;
    await put(world, node, 3);
    await world.run(3000);
    expect(node.node.health()).toEqual({ healthy: true });
  },
);

test("if only the leader's disk is slow, the leader transfers leadership and is the only node that warns", async () => {
  const world = await cluster();
  const slow = world.leader;
  slow.syncMs = 1200;
  await put(world, slow, 1);
  await world.run(3000);
  expect(slow.leads).toBe(false);
  expect(slow.node.health()).toEqual({ healthy: true, warning: named(slow.id, 1.2) + ADVICE });
  expect(world.leader.node.health()).toEqual({ healthy: true });
});

test("a leader whose slow disk stalls completely steps down, and reports how long it waited", async () => {
  const world = await cluster();
  for (const machine of world.machines) machine.syncMs = 700;
  await put(world, world.machine("A"), 4);
  const { leader } = world;
  leader.storage.stall();
  leader.execute("SET x=1");
  await world.until(() => !leader.leads, 4000);
  expect(JSON.stringify(leader.node.health())).toMatch(/a sync has taken \d(\.\d)? s so far/);
});

const metric = ({ node }: Machine, name: string) => node.metrics().find((one) => one.name === name)?.value;

test("a former leader whose disk hangs is a follower of its last durable term, and blames no peer", async () => {
  const world = await cluster();
  const { leader, followers } = world;
  const { term } = leader.status;
  await world.run(2000);
  leader.storage.stall();
  leader.execute("SET x=1");
  await world.until(() => followers.some(({ leads }) => leads), 1000);
  await world.run(100);
  expect(leader.status).toMatchObject({ state: "Follower", term, leader: null });
  expect([metric(leader, "is_leader"), metric(leader, "term")]).toEqual([0, term]);
  await put(world, world.leader, 1);
  await world.run(1200);
  expect(leader.node.health()).toEqual({
    healthy: false,
    reason: expect.stringMatching(/^it is catching up: [^;]*; the disk of node \w is slow/),
  });
  expect(leader.status.raft.writeProblem).toBeNull();
  expect(metric(leader, "sync_pending_seconds")).toBeGreaterThan(1.5);
});

test("a follower whose disk hangs has applied a write an election timeout later, or is unhealthy", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  node.storage.stall();
  await put(world, world.leader, 1);
  const { commitIndex } = world.leader.status.raft;
  await world.run(1100);
  for (let n = 0; n < 20; n++) {
    await world.run(50);
    expect(node.node.health().healthy).toBe(node.status.raft.appliedIndex >= commitIndex);
  }
});

test("a follower whose disk hangs stops naming a leader that was replaced", { tags: "long" }, async () => {
  const world = await cluster([..."ABCDE"]);
  const { leader } = world;
  const [node] = world.followers as [Machine];
  const { term } = node.status;
  node.storage.stall();
  await put(world, leader, 1);
  await world.run(600);
  leader.crash();
  await world.until(() => world.machines.some((one) => one !== leader && one.leads), 10_000);
  await world.run(200);
  expect(node.status).toMatchObject({ state: "Follower", term, leader: null });
});

test("the slow-disk warning of a Durable Object suggests no command-line flag", async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  node.crash();
  node.options = { isDurableObject: () => false };
  await node.start();
  await world.run(1000);
  node.syncMs = 700;
  await put(world, world.leader, 1);
  await world.run(800);
  expect(node.node.health()).toEqual({ healthy: true, warning: named(node.id, 0.7) });
});
