import { expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { entriesRead } from "../../../support/virtual/entries-read.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

/** A new leader searches its log for commands that may be retried. The search must not grow with the length of the log. */

/** More entries than a node keeps in memory. */
const COMMANDS = 600;
/** More entries than a node replays before it elects itself. */
const REPLAYED = 6500;

test("a new leader does not append a retry of a command that is in its log but not yet applied", async () => {
  const world = await cluster();
  const { leader } = world;
  const [next, behind] = world.followers as [Machine, Machine];
  world.part(leader, behind);
  // No reply arrives in time, so the leader commits nothing, and `next` must retry.
  world.fate = () => ({ afterMs: 0, replyMs: 60_000 });
  const { lastIndex } = next.raft;
  const texts = ["SET first=1", "SET last=1"];
  const commands = texts.map((text) => next.execute(text));
  await world.until(() => next.raft.lastIndex === lastIndex + texts.length);
  expect(next.raft.commitIndex).toBe(lastIndex);
  leader.crash();
  world.heal();
  for (const command of commands) await world.answer(command);
  expect(world.leader).toBe(next);
  expect(next.rows.flatMap((row) => texts.filter((text) => row.includes(text)))).toEqual(texts);
});

test("a new leader reads no applied entries from its disk", async () => {
  const world = await cluster();
  const { leader, followers } = world;
  const commands = Array.from({ length: COMMANDS }, (_, at) => leader.execute(`SET x=${at}`));
  for (const command of commands) await world.answer(command);
  await world.run(1000);
  const reads = followers.map(entriesRead);
  leader.crash();
  await world.until(() => followers.every((follower) => isCaughtUp(world, follower)));
  expect(reads.flat()).toEqual([]);
});

test("a new leader whose state machine is replaying the log reads each entry only once", {
  tags: "long",
}, async () => {
  const counter = defineStateMachine({
    initial: () => ({ count: 0 }),
    commands: { add: (state) => ++state.count },
  });
  const timings = { heartbeatMs: 100, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 510 };
  const world = new World(["A"], { timings: { A: timings } });
  const machine = world.machine("A");
  machine.program = () => counter.create();
  machine.options = { snapshotAfterBytes: Number.MAX_SAFE_INTEGER };
  await machine.start();
  const { schema, bytes } = counter.commands.add();
  const add = () => new Waiting(machine.node.execute(schema, bytes, { timeoutMs: 5000, forward: true }));
  for (const command of Array.from({ length: REPLAYED }, add)) await world.answer(command);
  await world.run(5000);
  machine.crash();
  await machine.start();
  // Let the election begin at once and end quickly, so that the node leads before its replay is over.
  machine.workedMs += timings.electionTimeoutMaxMs;
  machine.syncMs = 0;
  const reads = entriesRead(machine);
  await world.until(() => machine.leads);
  expect(machine.raft.appliedIndex).toBeLessThan(REPLAYED);
  expect((await world.answer(add())).result).toBe(REPLAYED + 1);
  expect(reads.length).toBeGreaterThanOrEqual(REPLAYED);
  expect(reads).toHaveLength(new Set(reads).size);
});
