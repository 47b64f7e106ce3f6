import { expect, test } from "vitest";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { cluster, World } from "../../../support/virtual/world.ts";

/** In these tests a loop turn takes 0.01 ms, a message 1 ms and a sync 0.5 ms, so a batch commits after 2.5 ms. */

function send(machine: Machine, count: number, value = "1") {
  return Array.from({ length: count }, (_, at) => machine.execute(`SET key${at}=${value}`));
}

/** Returns the number of entries that the leader appends within a turn or two. */
async function appendedAtOnce(world: World, count: number, value?: string): Promise<number> {
  const { leader } = world;
  const before = leader.raft.lastIndex;
  send(leader, count, value);
  await world.run(0.05);
  return leader.raft.lastIndex - before;
}

/**
 * Runs clients for 500 ms, each of which waits for a response before it sends again. Returns the numbers of responses and of
 * batches.
 */
async function closedLoop(world: World, clients: number): Promise<{ answered: number; groups: number }> {
  const { leader } = world;
  const options = { timeoutMs: 5000, forward: true };
  let answered = 0;
  const next = () =>
    leader.node.execute(TEXT_SCHEMA, Buffer.from("SET x=1"), options).then(() => {
      answered++;
      world.scheduler.after(0.005, next);
    });
  for (let client = 0; client < clients; client++) world.scheduler.after(client / 10, next);
  leader.counted = [];
  await world.run(500);
  return { answered, groups: leader.counted.filter(({ step }) => step === "committed").length };
}

test("clients that each wait for their previous write end up in one batch, and all get a response in every commit round", {
  tags: "long",
}, async () => {
  const { answered, groups } = await closedLoop(await cluster(), 40);
  expect(answered / groups).toBeGreaterThan(38);
  expect(answered).toBeGreaterThan((40 * 500) / 2.7);
});

test("a command that follows a small batch is appended at once", async () => {
  const world = await cluster();
  expect(await appendedAtOnce(world, 7)).toBe(7);
  expect(await appendedAtOnce(world, 1)).toBe(1);
});

test("a command that follows a large batch is delayed only until that batch is applied", async () => {
  const world = await cluster();
  const { leader } = world;
  expect(await appendedAtOnce(world, 8)).toBe(8);
  const { lastIndex } = leader.raft;
  expect(await appendedAtOnce(world, 1)).toBe(0);
  await world.until(() => leader.raft.appliedIndex === lastIndex);
  const { turns } = leader;
  await world.until(() => leader.raft.lastIndex === lastIndex + 1);
  expect(leader.turns).toBe(turns + 1);
});

test("a node delays no proposals unless its host enables batching", async () => {
  const world = new World(["A"]);
  world.machine("A").busyCommands = undefined;
  await world.machine("A").start();
  await world.answer(world.machine("A").execute("SET first=1"));
  expect(await appendedAtOnce(world, 50)).toBe(50);
  expect(await appendedAtOnce(world, 1)).toBe(1);
  const { lastIndex } = world.leader.raft;
  await defer(world, world.leader, 0.05);
  expect(world.leader.raft.lastIndex).toBe(lastIndex + 1);
});

test("a forwarded command is appended together with the commands that the batcher was holding back", async () => {
  const world = await cluster();
  const { leader } = world;
  await appendedAtOnce(world, 8);
  const { lastIndex } = leader.raft;
  send(leader, 1);
  send(world.followers[0]!, 1);
  await world.until(() => leader.raft.lastIndex > lastIndex);
  expect(leader.raft.lastIndex).toBe(lastIndex + 2);
  expect(leader.raft.appliedIndex).toBeLessThan(lastIndex);
});

test.each([
  ["more than 128 commands", 121, "1"],
  ["more than 128 KiB", 1, "x".repeat(128 << 10)],
])("%s are appended at once, even after a large batch", async (_what, count, value) => {
  const world = await cluster();
  await appendedAtOnce(world, 8);
  expect(await appendedAtOnce(world, count, value)).toBe(count);
});

test("an uncommitted batch delays the next batch for at most 10 ms", async () => {
  const world = await cluster();
  const { leader } = world;
  world.isolate(leader);
  await appendedAtOnce(world, 8);
  const { lastIndex } = leader.raft;
  send(leader, 1);
  await world.run(9.9);
  expect(leader.raft.lastIndex).toBe(lastIndex);
  await world.run(0.2);
  expect(leader.raft.lastIndex).toBe(lastIndex + 1);
});

test("a batch whose delay expires while the node is busy is appended without waiting for the next heartbeat", async () => {
  const world = await cluster();
  const { leader } = world;
  world.isolate(leader);
  await appendedAtOnce(world, 8);
  await world.run(1);
  const { lastIndex } = leader.raft;
  // Each clock read advances time by 2 ms, so the batching delay expires in the middle of a loop turn.
  let workedMs = 0;
  Object.defineProperty(leader, "workedMs", { get: () => (workedMs = Math.min(workedMs + 2, 12)) });
  send(leader, 1);
  await world.run(0.05);
  expect(leader.storage.sql.exec("SELECT max(idx) AS last FROM entries").one().last).toBe(lastIndex + 1);
});

test("a steady stream of commands delays a batch for at most 5 ms", async () => {
  const world = await cluster();
  const { leader } = world;
  await appendedAtOnce(world, 8);
  const { lastIndex } = leader.raft;
  await world.until(() => leader.raft.appliedIndex === lastIndex);
  const appliedAt = world.now;
  // Send one command per loop turn, and make each turn take 0.1 ms.
  let sent = 0;
  while (leader.raft.lastIndex === lastIndex) {
    const { turns } = leader;
    send(leader, 1);
    sent++;
    leader.workedMs += 0.09;
    await world.until(() => leader.turns > turns);
  }
  expect(world.now + leader.workedMs - appliedAt).toBeCloseTo(5, 0);
  expect(leader.raft.lastIndex).toBe(lastIndex + sent);
});

test("commands that the batcher is holding back when the leader stops are executed exactly once", async () => {
  const world = await cluster();
  const { leader } = world;
  const [follower] = world.followers as [Machine];
  await appendedAtOnce(world, 8);
  const held = leader.execute("SET held=1");
  await world.run(0.05);
  expect(leader.log).not.toContain("SET held=1");
  void leader.node.stop();
  await world.answer(held);
  await world.run(200);
  expect(follower.log.filter((cmd) => cmd === "SET held=1")).toHaveLength(1);
});

/** Sends a deferrable command to `machine`, and runs the cluster for `ms`. */
async function defer(world: World, machine: Machine, ms: number) {
  const options = { timeoutMs: 5000, forward: true, isDeferrable: true };
  const outcome = machine.node.execute(TEXT_SCHEMA, Buffer.from("SET deferred=1"), options);
  await world.run(ms);
  return { outcome };
}

test.each(["leader", "follower"])(
  "deferrable commands are appended with the next command from the %s, and before it",
  async (source) => {
    const world = await cluster();
    const { leader } = world;
    const { lastIndex } = leader.raft;
    const deferred = [await defer(world, leader, 5), await defer(world, leader, 5)];
    expect(leader.raft.lastIndex).toBe(lastIndex);
    send(source === "leader" ? leader : world.followers[0]!, 1);
    await world.run(1.2);
    expect(leader.raft.lastIndex).toBe(lastIndex + 3);
    await world.run(5);
    const outcomes = await Promise.all(deferred.map(({ outcome }) => outcome));
    expect(outcomes.map(({ index }) => index)).toEqual([lastIndex + 1, lastIndex + 2]);
  },
);

test("the first deferrable command waits 25 ms at most, and the next command does not wait", async () => {
  const world = await cluster();
  const { leader } = world;
  const { lastIndex } = leader.raft;
  await defer(world, leader, 20);
  await defer(world, leader, 4);
  expect(leader.raft.lastIndex).toBe(lastIndex);
  await world.run(1.5);
  expect(leader.raft.lastIndex).toBe(lastIndex + 2);
  expect(await appendedAtOnce(world, 1)).toBe(1);
});

test("a deferrable command does not delay an earlier command, and a follower does not hold it", async () => {
  const world = await cluster();
  const { leader } = world;
  const { lastIndex } = leader.raft;
  send(leader, 1);
  await defer(world, leader, 0.05);
  expect(leader.raft.lastIndex).toBe(lastIndex + 2);
  await defer(world, world.followers[0]!, 5);
  expect(leader.raft.lastIndex).toBe(lastIndex + 3);
});

test("a deferred command that has timed out does not make the next command wait", async () => {
  const world = await cluster();
  const options = { timeoutMs: 2, forward: true, isDeferrable: true };
  const error = world.leader.node
    .execute(TEXT_SCHEMA, Buffer.from("SET x=1"), options)
    .catch((error) => error);
  await world.run(5);
  expect(await error).toMatchObject({ code: "timeout", details: { outcome: "none" } });
  expect(await appendedAtOnce(world, 1)).toBe(1);
});

test("a deferred command is committed although its leader stops", async () => {
  const world = await cluster();
  const { leader } = world;
  const { outcome } = await defer(world, leader, 1);
  void leader.node.stop();
  await world.run(100);
  await expect(outcome).resolves.toMatchObject({ result: "OK" });
});
