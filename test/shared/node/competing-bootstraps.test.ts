import { expect, test } from "vitest";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { withoutChecksum } from "../../support/virtual/by-hand.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { addressOf } from "../../support/virtual/machine.ts";
import { join, remove, untilVoters } from "../../support/virtual/members.ts";
import { isCaughtUp, World } from "../../support/virtual/world.ts";

/**
 * Tests competing bootstrap entries. A node must never wrongly consider its first entry committed, because from then on it
 * ignores unclaimed voter slots when it counts majorities.
 */

function five(): [World, Machine, Machine, Machine, Machine, Machine] {
  const world = new World(["A", "B", "C", "D", "E"]);
  return [world, ...(world.machines as [Machine, Machine, Machine, Machine, Machine])];
}

function logOf({ id, storage }: Machine): LogStore {
  return LogStore.open(storage, { id, mintStoreId: () => `store-${id}` });
}

/** Writes an uncommitted first entry to the disk of a machine that is down, and returns its log. */
function bootstrap(world: World, machine: Machine, members: string, term: number): LogStore {
  const slots = world.machines.map((one) => {
    const { id, address } = one;
    return members.includes(id) ? { id, storeId: logOf(one).storeId, address } : { id: null, address };
  });
  const configuration = { clusterId: members, slots };
  const data = { time: 1, origin: null, schema: 0, bytes: new Uint8Array() };
  const log = logOf(machine);
  machine.storage.transactionSync(() => {
    log.saveHardState({ term, votedFor: null });
    log.append([{ index: 1, term, kind: "configuration", size: 0, configuration, data }]);
  });
  return log;
}

/** Writes an uncommitted first entry and a command. A leader of release 0.1 accepts commands before its first entry commits. */
function foundWithCommand(world: World, machine: Machine, members: string): void {
  const log = bootstrap(world, machine, members, 1);
  // Every release creates the store's tables when it starts.
  new KeyValueStore().open(machine.storage, 0);
  const bytes = new TextEncoder().encode("SET x=0");
  const data = { time: 1, origin: { node: "A", boot: 1, sequence: 1, floor: 1 }, schema: TEXT_SCHEMA, bytes };
  machine.storage.transactionSync(() =>
    log.append([{ index: 2, term: 1, kind: "command", size: bytes.length, data }]),
  );
}

test("two of five nodes with an uncommitted command from release 0.1 do not form their own cluster", async () => {
  const [world, A, B, C] = five();
  for (const machine of [A, B]) foundWithCommand(world, machine, "ABC");
  world.isolate(A, B);
  for (const machine of world.machines) await machine.start();
  await world.answer(C.execute("SET x=1", { timeoutMs: 30_000 }));
  await world.run(5000);
  expect(world.leaders).toHaveLength(1);
  expect([A.raft.commitIndex, B.raft.commitIndex]).toEqual([0, 0]);
});

test("a command in a release 0.1 log proves the bootstrap entry committed if that entry names four of five voters", async () => {
  const [world, A] = five();
  foundWithCommand(world, A, "ABCD");
  await A.start();
  expect(A.raft.commitIndex).toBe(1);
});

test("a node whose cluster id has just committed discards a queued bootstrap entry of a rival cluster", async () => {
  const [world, A, B, C, D, E] = five();
  for (const machine of [A, B, C, D]) bootstrap(world, machine, "ABCD", 1);
  const { configuration } = bootstrap(world, E, "CDE", 2).configurations[0]!;
  // Build a long-delayed AppendEntries that E sent as the leader of term 2.
  const entries = [{ term: 2, kind: "configuration", time: 1, configuration }];
  const append = { type: "AppendEntries", term: 2, leaderId: "E", prevLogIndex: 0, prevLogTerm: 0, entries };
  const messages = [{ ...append, leaderCommit: 0, heartbeatMs: 100, round: 1, logClusterId: "CDE" }];
  const lastCalls = new Map<Machine, object>();
  world.fate = ({ from, body }, to) => {
    if (to === D) lastCalls.set(from, JSON.parse(withoutChecksum(body)));
    const isBetween = (...some: readonly (Machine | undefined)[]) => some.includes(from) && some.includes(to);
    return isBetween(A, B, C) || (isBetween(D, E) && !body.includes("RequestVote"))
      ? "arrives"
      : { failure: "refused" };
  };
  for (const machine of world.machines) await machine.start();
  await world.answer(A.execute("SET x=1"));
  await world.run(2000);

  void D.receive(JSON.stringify({ ...lastCalls.get(E), messages }));
  void D.receive(JSON.stringify({ ...lastCalls.get(world.leader), messages: [] }));
  await world.run(10);
  expect(D.raft.clusterId).toBe("ABCD");
  expect(D.eventsOf("truncated")).toEqual([]);
  E.crash();
  D.crash();
  world.heal();
  await D.start();
  await world.until(() => isCaughtUp(world, D));
});

test("if three of five nodes hold an uncommitted bootstrap entry, no leader is elected while one of the three is down", async () => {
  const [world, A, B, C, D, E] = five();
  for (const machine of [B, C, D]) bootstrap(world, machine, "BCD", 1);
  for (const machine of [A, C, D, E]) await machine.start();
  await world.run(20_000);
  // No leader may be elected: A and E look like members with wiped disks, and B may have bootstrapped another cluster with
  // them.
  expect(world.leaders).toEqual([]);
  await B.start();
  await world.until(() => world.machines.every((machine) => isCaughtUp(world, machine)));
});

/**
 * Returns a cluster that B and C have bootstrapped. A is a voter in it, but holds only the uncommitted entry of an earlier
 * bootstrap attempt.
 */
async function withAbandonedBootstrap(): Promise<[World, Machine, Machine, Machine]> {
  const world = new World(["A", "B", "C"]);
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  bootstrap(world, A, "AC", 1);
  logOf(C).saveHardState({ term: 1, votedFor: "C" });
  for (const machine of [B, C]) await machine.start();
  await world.answer(B.execute("SET x=1"));
  world.fate = ({ body }, to) => (to === A && body.includes("AppendEntries") ? "lost" : "arrives");
  await A.start();
  await untilVoters(world, "A", "B", "C");
  expect(A.raft).toMatchObject({ lastIndex: 1, clusterId: null });
  A.crash();
  world.heal();
  return [world, A, B, C];
}

test("a node with an uncommitted bootstrap entry catches up through --join after the other initial members have left", async () => {
  const [world, A, B, C] = await withAbandonedBootstrap();
  for (const id of ["D", "E"]) await join(world, id, "B");
  await untilVoters(world, "A", "B", "C", "D", "E");
  for (const firstLeader of [B, C]) {
    await remove(world, world.machine("D"), firstLeader.id);
    firstLeader.crash();
  }
  A.peers = ["D"];
  A.joins = {};
  await A.start();
  await world.until(() => isCaughtUp(world, A));
  expect([...A.store.dump()]).toEqual([...world.leader.store.dump()]);
});

async function moveAndLead(world: World, mover: Machine, other: Machine): Promise<void> {
  for (const machine of [mover, other]) machine.crash();
  mover.address = addressOf("elsewhere");
  // Without ids in its peer list, `other` would not find `mover` there, and would pass on the leader's new address.
  other.listsIds = true;
  world.fate = ({ from, body }) => (from === other && body.includes('"RequestVote"') ? "lost" : "arrives");
  for (const machine of [mover, other]) await machine.start();
  await world.until(() => mover.leads);
}

test("a node with an uncommitted bootstrap entry catches up through corrected --peers after the leader has moved", async () => {
  const [world, A, B, C] = await withAbandonedBootstrap();
  await moveAndLead(world, B, C);
  A.peers = ["elsewhere", "C"];
  await A.start();
  await world.until(() => isCaughtUp(world, A));
  expect([...A.store.dump()]).toEqual([...B.store.dump()]);
});

test("a node follows a moved leader without new flags if its uncommitted bootstrap entry lists that leader", {
  tags: "long",
}, async () => {
  const [world, A, B, C] = await withAbandonedBootstrap();
  await moveAndLead(world, C, B);
  await A.start();
  await world.until(() => isCaughtUp(world, A));
  expect([...A.store.dump()]).toEqual([...C.store.dump()]);
});
