import { expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

/** A follower reads a part of one leader's snapshot, and the rest from the next leader. */

const compaction = {
  leastEntries: 5,
  leastBytes: 1e9,
  keptEntries: 3,
  keptBytes: 1e9,
  followerPatienceMs: 2000,
};
const BODY = "y".repeat(50_000);

function indexIn({ storage }: Machine, query: string): number {
  const [row] = storage.sql.exec<{ json: string }>(query).toArray();
  return row === undefined ? 0 : (JSON.parse(row.json) as { index: number }).index;
}
const logStart = (machine: Machine) =>
  indexIn(machine, "SELECT value AS json FROM meta WHERE key = 'logStart'");
const storedState = (machine: Machine) => indexIn(machine, "SELECT description AS json FROM raft_state");
const hasBegun = ({ storage }: Machine) =>
  storage.sql.exec("SELECT name FROM sqlite_master WHERE name = 'raft_scratch_incoming_entries'").toArray()
    .length > 0 &&
  storage.sql.exec("SELECT idx FROM raft_scratch_incoming_entries LIMIT 1").toArray().length > 0;

/** Starts `away` and crashes the leader as soon as a part of its snapshot is there. */
async function changeSender(world: World, away: Machine): Promise<void> {
  await away.start();
  await world.until(() => hasBegun(away));
  expect(away.eventsOf("snapshot-taken")).toEqual([]);
  world.leader.crash();
  await world.until(() => away.fatal !== null || away.eventsOf("snapshot-taken").length > 0);
  expect(away.fatal).toBeNull();
  await world.until(() => isCaughtUp(world, away));
}

test("if a snapshot's sender changes, the in-memory state is installed only together with all later log entries", {
  tags: "long",
}, async () => {
  const program = defineStateMachine({
    // The filler makes the state so large that it is stored only once per megabyte of entries.
    initial: () => ({ count: 0, filler: "x".repeat(1_000_000) }),
    commands: { note: (state, _text: string) => ++state.count },
  });
  const world = new World(["A", "B", "C"], { compaction });
  for (const machine of world.machines) {
    machine.program = () => program.create();
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  const { leader } = world;
  const [away, next] = world.followers as [Machine, Machine];
  const write = async (count: number) => {
    for (let n = 0; n < count; n++) await world.answer(leader.execute(`note "${BODY}"`));
  };
  await write(30);
  // Partition `next` briefly, so that it gets several entries at once and stores its state at a different index than the
  // leader.
  for (let tries = 0; storedState(next) === storedState(leader) && tries < 5; tries++) {
    world.part(next, leader);
    world.part(next, away);
    await write(13);
    world.heal();
    await world.until(() => world.leader === leader && isCaughtUp(world, next));
    await world.run(1100);
  }
  const { lastIndex } = away.raft;
  away.crash();
  await world.run(3000);
  // Write until the leader has compacted entries that must be replayed on top of the stored state of `next`.
  const isReady = () => logStart(leader) > storedState(next) && logStart(next) > lastIndex;
  for (let tries = 0; !isReady() && tries < 100; tries++) {
    await write(1);
    await world.run(1100);
  }
  expect(isReady()).toBe(true);
  await changeSender(world, away);
});

test("a key-value snapshot that one leader began can be completed by the next", {
  tags: "long",
}, async () => {
  const world = new World(["A", "B", "C"], { compaction });
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  const { leader } = world;
  const [away, next] = world.followers as [Machine, Machine];
  const write = async (count: number) => {
    for (let n = 0; n < count; n++) await world.answer(leader.execute(`SET k${(7 * n) % 20}=${n}${BODY}`));
  };
  await write(5);
  const { lastIndex } = away.raft;
  away.crash();
  await world.run(3000);
  await write(60);
  await world.run(3000);
  await write(13);
  await world.until(() => logStart(leader) > lastIndex && logStart(next) > lastIndex);
  await changeSender(world, away);
  expect(away.eventsOf("snapshot-begun").map(({ from }) => from)).toEqual([leader.id, next.id]);
  expect([...away.store.dump()]).toEqual([...next.store.dump()]);
  expect([...away.store.dump()]).toHaveLength(20);
});
