import { describe, expect, test } from "vitest";
import type { RequestOptions } from "../../../../shared/replica/requests.ts";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { ApplyBacklog } from "../../../../shared/replica/writes/apply-backlog.ts";
import { DELETION } from "../../../../shared/storage/deletion.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { renew, send } from "../../../support/virtual/locks.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { join, remove, untilVoters } from "../../../support/virtual/members.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";
import { create, ONE, step, transaction } from "../../store/locks/commands.ts";

const PATIENT = { timeoutMs: 60_000, forward: true };
const keys = (count: number) => Array.from({ length: count }, (_, at) => `k${at}`);
const batch = (count: number, value = new Uint8Array(1)): Command => ({
  schema: OPERATIONS_SCHEMA,
  bytes: encodeOperations({
    atomic: false,
    operations: keys(count).map((key) => ({ type: "put", key, value, flags: 0, cas: null })),
  }),
});
const deletes = (...prefixes: string[]): Command => ({
  schema: OPERATIONS_SCHEMA,
  bytes: encodeOperations({
    atomic: false,
    operations: prefixes.map((key) => ({ type: "delete", key, recurse: true, cas: null })),
  }),
});
const submit = (at: Machine, { schema, bytes }: Command, count: number, options: RequestOptions = PATIENT) =>
  Array.from({ length: count }, () => new Waiting(at.node.execute(schema, bytes, options)));
const unapplied = ({ raft }: Machine) => raft.lastIndex - raft.appliedIndex;

/** A cluster whose syncs take `syncMs`, so that commands arrive faster than they are applied. */
async function slowCluster(
  changes: number,
  bytes: number,
  syncMs = 100,
  { ids = ["A", "B", "C"], maxWaitingBytes }: { ids?: string[]; maxWaitingBytes?: number } = {},
): Promise<World> {
  const world = new World(ids);
  for (const machine of world.machines) {
    machine.maxWaitingBytes = maxWaitingBytes;
    machine.options = { backlogLimits: { changes, bytes } };
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  for (const machine of world.machines) machine.syncMs = syncMs;
  return world;
}

/** Waits for all commands. Returns their indexes, and the most entries that the leader had not applied. */
async function drain(world: World, commands: ReturnType<typeof submit>) {
  const { leader } = world;
  let most = 0;
  await world.until(() => {
    most = Math.max(most, unapplied(leader));
    return commands.every(({ isPending }) => !isPending);
  });
  return { most, indexes: commands.map(({ value }) => value.index) };
}

describe.for(["leader", "follower"])("commands through the %s", (role) => {
  test.for([
    ["batches", batch(50), 5, 1e6],
    ["transactions", transaction(...keys(50).map((key) => step("set", key))), 5, 1e6],
    ["prefix deletes", deletes("k"), 50, 1e6],
    ["batches with prefix deletes", deletes("k", "k1"), 50, 1e6],
    ["prefix reads", transaction(step("set", "a"), step("get-tree", "k")), 50, 1e6],
    ["reads of an empty prefix", transaction(step("set", "a"), step("get-tree", "none/")), 20, 1e6],
    ["large values", batch(1, new Uint8Array(5000)), 1e6, 8000],
  ] as const)(
    "%s enter the log no faster than they are applied, in order",
    async ([, command, changes, bytes]) => {
      const world = await slowCluster(changes, bytes);
      await drain(world, submit(world.leader, batch(600), 1));
      await world.run(2000);
      const { most, indexes } = await drain(
        world,
        submit(role === "leader" ? world.leader : world.followers[0]!, command, 30),
      );
      expect(most).toBeLessThanOrEqual(2);
      expect(indexes).toEqual(indexes.map((_, at) => indexes[0]! + at));
    },
  );

  test.for([
    ["deletes", (key: string) => deletes(key, `${key}/`)],
    ["reads", (key: string) => transaction(step("set", key), step("get-tree", key))],
  ] as const)("%s of small prefixes enter the log together", async ([, commandFor]) => {
    const world = await slowCluster(8000, 1e6);
    await drain(world, submit(world.leader, batch(30), 1));
    const machine = role === "leader" ? world.leader : world.followers[0]!;
    const commands = keys(30).flatMap((key) => submit(machine, commandFor(key), 1));
    expect((await drain(world, commands)).most).toBe(30);
  });
});

test.for([0, 1])("a flood at one node does not starve another (at the follower: %i)", async (atFollower) => {
  const world = await slowCluster(1, 1);
  const nodes = [world.leader, world.followers[0]!];
  submit(nodes[atFollower]!, batch(1), 100);
  await world.run(300);
  await world.answer(submit(nodes[1 - atFollower]!, batch(1), 1)[0]!, 600);
});

test("a follower does not resend commands while the leader works through its earlier ones", async () => {
  const world = await slowCluster(1, 1);
  let sent = 0;
  world.fate = ({ body }) => {
    if (body.includes('"type":"Forward"')) sent += body.match(/"sequence"/g)!.length;
    return "arrives";
  };
  const commands = [];
  for (let count = 0; count < 40; count++, await world.run(5))
    commands.push(...submit(world.followers[0]!, batch(1), 1));
  await drain(world, commands);
  expect(sent).toBe(40);
});

test("a session is renewed through any node, and then expires, while commands wait", async () => {
  const world = await slowCluster(1, 1);
  await send(world, create(ONE, { ttlMs: 2000 }));
  const commands = world.machines.flatMap((machine) => submit(machine, batch(1), 60));
  for (const machine of world.machines) {
    await world.run(1500);
    expect(await world.answer(renew(machine, ONE), 400)).toBe(true);
  }
  await world.until(() => world.leader.store.sessions.size === 0, 3500);
  expect(commands.some(({ isPending }) => isPending)).toBe(true);
});

test("waiting commands are applied once each after the leader has lost its quorum", async () => {
  const world = await slowCluster(1, 1, 20);
  const old = world.leader;
  const commands = world.machines.flatMap((machine) => submit(machine, batch(1), 20));
  await world.run(200);
  world.isolate(old);
  await world.run(3000);
  world.heal();
  const { indexes } = await drain(world, commands);
  expect(new Set(indexes).size).toBe(60);
  expect(world.leader.status.commitIndex).toBe(59);
});

test.for([0, 1])(
  "commands that have timed out delay no later ones (at the follower: %i)",
  async (atFollower) => {
    const world = await slowCluster(1, 1);
    const machine = atFollower ? world.followers[0]! : world.leader;
    submit(machine, batch(1), 50, { timeoutMs: 300, forward: true });
    await world.run(400);
    await world.answer(submit(machine, batch(1), 1)[0]!, 600);
  },
);

test("a forwarded command with an idempotency key keeps its place for the client's retry", async () => {
  const world = await slowCluster(1, 1);
  const follower = world.followers[0]!;
  const call = (id: string) => ({ id: id.repeat(32), until: 1_700_000_030_000 });
  await world.answer(submit(follower, batch(1), 1, { ...PATIENT, call: call("a") })[0]!);
  submit(follower, batch(1), 5, { timeoutMs: 200, forward: true });
  submit(follower, batch(1), 1, { timeoutMs: 200, forward: true, call: call("b") });
  await world.run(250);
  const commands = [
    ...submit(follower, batch(1), 1),
    ...submit(follower, batch(1), 1, { ...PATIENT, call: call("b") }),
  ];
  const [other, retry] = (await drain(world, commands)).indexes;
  expect(retry).toBeLessThan(other!);
});

test("commands keep their order while all four followers are full", { tags: "long" }, async () => {
  const world = await slowCluster(1, 1, 20, { ids: ["A", "B", "C", "D", "E"], maxWaitingBytes: 20_000 });
  const { followers } = world;
  const loads = followers.map((): ReturnType<typeof submit> => []);
  for (let count = 0; count < 19; count++, await world.run(8))
    for (const [at, follower] of followers.entries())
      loads[at]!.push(...submit(follower, batch(1, new Uint8Array(1000)), 1));
  for (const commands of loads) {
    const { indexes } = await drain(world, commands);
    expect(indexes).toEqual(indexes.toSorted((a, b) => a - b));
  }
});

test("a single node works through its waiting commands", async () => {
  const world = await slowCluster(1, 1, 20, { ids: ["A"] });
  expect((await drain(world, submit(world.leader, batch(3), 20))).most).toBe(1);
});

test("a follower's waiting commands are applied once each, in order, after the leader has stopped", async () => {
  const world = await slowCluster(1, 1, 20);
  const follower = world.followers[0]!;
  const commands = submit(follower, batch(1), 20);
  await world.run(100);
  void world.leader.node.stop();
  await world.until(() => commands.every(({ isPending }) => !isPending));
  const indexes = commands.map(({ value }) => value.index);
  expect(indexes).toEqual(indexes.toSorted((a, b) => a - b));
  expect(follower.status.commitIndex).toBe(19);
});

test.for([0, 1])(
  "commands keep their order in a handover, although follower %i has resent only the older ones",
  { tags: "long" },
  async (at) => {
    const world = await slowCluster(1, 1, 60);
    const { leader, followers } = world;
    submit(followers[1 - at]!, batch(1), 26);
    await world.run(10);
    const commands = submit(followers[at]!, batch(1), 3);
    await world.run(1100);
    commands.push(...submit(followers[at]!, batch(1), 3));
    await world.run(25);
    void leader.node.stop();
    await world.until(() => commands.every(({ isPending }) => !isPending));
    const indexes = commands.map(({ value }) => value.index);
    expect(indexes).toEqual(indexes.toSorted((a, b) => a - b));
  },
);

test("a group's deletion takes its place among the waiting commands", async () => {
  const world = await slowCluster(1, 1, 20);
  const follower = world.followers[0]!;
  const commands = [batch(2), DELETION, batch(1)].flatMap((command) =>
    submit(follower, command, command === DELETION ? 1 : 5),
  );
  const { indexes } = await drain(world, commands);
  expect(indexes).toEqual(indexes.map((_, at) => indexes[0]! + at));
  expect([...follower.store.scanKeys("")]).toHaveLength(1);
});

test("a member joins and the leader is removed while commands wait", { tags: "long" }, async () => {
  const world = await slowCluster(1, 1, 20);
  const { leader, followers } = world;
  const commands = followers.flatMap((follower) => submit(follower, batch(1), 200));
  await join(world, "D", leader.id);
  await untilVoters(world, "A", "B", "C", "D");
  expect(commands.some(({ isPending }) => isPending)).toBe(true);
  await remove(world, followers[0]!, leader.id);
  await world.until(() => commands.every(({ isPending }) => !isPending));
  expect(new Set(commands.map(({ value }) => value.index)).size).toBe(400);
});

test("10,000 pending commands keep out neither a renewal nor a read", { tags: "long" }, async () => {
  const world = await slowCluster(1, 1);
  await send(world, create(ONE, { ttlMs: 10_000 }));
  for (const machine of [world.leader, world.followers[0]!]) {
    const commands = submit(machine, batch(1), 10_001);
    const [renewal, read] = [renew(machine, ONE), machine.read()];
    expect(await world.answer(renewal, 1000)).toBe(true);
    await world.answer(read, 1000);
    expect(commands.at(-1)!.error).toMatchObject({ status: 429 });
  }
});

describe("the default bound on changes", () => {
  /** Returns the changes per second of an endless load, if each entry is applied one round trip after it was appended. */
  function throughput(roundTripMs: number, maxPerMs: number): { perSecond: number; maxWaitMs: number } {
    const backlog = new ApplyBacklog();
    const appendedAt: number[] = [];
    let [applied, maxWaitMs] = [0, 0];
    for (let now = 0; now < 10_000; now++) {
      while (!backlog.isFull(now)) backlog.add(appendedAt.push(now), 10, 500);
      for (let left = maxPerMs / 10; left > 0 && appendedAt[applied]! + roundTripMs <= now; left--)
        maxWaitMs = Math.max(maxWaitMs, now - appendedAt[applied++]!);
      backlog.release(applied, now);
    }
    return { perSecond: applied, maxWaitMs };
  }

  test("lets a fast machine apply at nearly full speed across regions", () => {
    expect(throughput(150, 300).perSecond).toBeGreaterThan(0.9 * 300_000);
  });

  test("keeps a slow machine's backlog under a second", () => {
    expect(throughput(1, 20).maxWaitMs).toBeLessThan(1000);
  });
});
