import { expect, test } from "vitest";
import { programState } from "../../../../cli/backup/program-state.ts";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { openApplier } from "../../../../shared/replica/snapshots/offline.ts";
import { readSnapshot } from "../../../../shared/replica/snapshots/snapshot.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import { commandEntry, noopEntry, openLog, origin } from "../../../support/virtual/entries.ts";
import { renew, send } from "../../../support/virtual/locks.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { acquire, create, ONE, TWO } from "../../store/locks/commands.ts";

const compaction = { leastEntries: 20, leastBytes: 1e6, keptEntries: 5, keptBytes: 1e6 };
const utf8 = new TextEncoder();
const KEYS = Array.from({ length: 40 }, (_, n) => `key${String(n).padStart(3, "0")}`);

const dump = ({ store }: Machine) =>
  [...store.dump()].map(({ value, ...rest }) => ({ ...rest, value: new TextDecoder().decode(value) }));

/**
 * Restarts all nodes until their boot numbers exceed that of a restored node. The restored node's commands could then be
 * mistaken for duplicates.
 */
async function startOften(world: World): Promise<void> {
  for (let times = 0; times < 8; times++) {
    for (const machine of world.machines) machine.crash();
    for (const machine of world.machines) await machine.start();
  }
  await world.until(() => world.leaders.length === 1);
}

/** Keeps writing batches until `stop` is called. Each batch sets all keys to the batch's number. */
function writeBatches(world: World): { stop(): Promise<number> } {
  let isOver = false;
  let count = 0;
  const run = (async () => {
    while (!isOver) {
      const value = utf8.encode(String(++count));
      const operations = KEYS.map((key) => ({ type: "put", key, value, flags: count, cas: null }) as const);
      const bytes = encodeOperations({ atomic: true, operations });
      await world.leader.node.execute(OPERATIONS_SCHEMA, bytes, { timeoutMs: 5000, forward: true });
    }
  })();
  return {
    async stop() {
      isOver = true;
      const done = new Waiting(run);
      await world.answer(done);
      return count;
    },
  };
}

test("a backup is a point-in-time copy even if it is read slowly while all keys change", {
  tags: "long",
}, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  // Slow the disks to limit the work: on the order of a hundred batches in two seconds are enough for several compactions.
  for (const machine of world.machines) machine.syncMs = 15;
  const writing = writeBatches(world);
  await world.run(2000);
  const [follower] = world.followers as [Machine];
  const before = Number(dump(follower)[0]!.value);
  const backup = await begin(world, follower);
  const parts: Uint8Array[] = [];
  for (let part = backup.next(); part !== null; part = backup.next()) {
    parts.push(part);
    await world.run(200);
  }
  backup.end();
  const last = await writing.stop();
  const machine = await restored(world, parts);
  const found = dump(machine);
  expect(found.map(({ key }) => key)).toEqual(KEYS);
  expect(new Set(found.map(({ value }) => value)).size).toBe(1);
  const [{ value, flags, modifyRevision, version }] = found as [(typeof found)[0]];
  expect(Number(value)).toBeGreaterThanOrEqual(before);
  expect(Number(value)).toBeLessThan(last);
  expect(flags).toBe(Number(value));
  expect(version).toBe(Number(value));
  expect(found.every((one) => one.modifyRevision === modifyRevision)).toBe(true);
});

test("a backup from any node contains every write that was acknowledged before it", {
  tags: "long",
}, async () => {
  const world = await cluster();
  for (const machine of world.machines) {
    await world.answer(world.leader.execute(`SET last=${machine.id}`));
    const parts = partsOf(await begin(world, machine));
    const copy = await restored(world, parts);
    expect(dump(copy)).toEqual(dump(world.leader));
  }
});

test("restored keys keep their indexes, and new writes get higher indexes", { tags: "long" }, async () => {
  const world = await cluster();
  await startOften(world);
  for (let n = 0; n < 5; n++) await world.answer(world.leader.execute(`SET x=${n}`));
  await world.answer(world.leader.execute("SET y=1"));
  await world.answer(world.leader.execute("DEL y"));
  const old = dump(world.leader);
  const parts = partsOf(await begin(world, world.leader));
  // Restore under the id of an old member, whose commands the backup records as applied.
  const { id } = world.leader;
  for (const machine of world.machines) machine.crash();
  const copy = await restored(world, parts, { id });
  expect(dump(copy)).toEqual(old);
  const first = copy.node.firstIndex;
  expect(first).toBeGreaterThanOrEqual(2 ** 32);
  expect(copy.raft.clusterId).toBe("new-cluster");
  const { result, index } = await world.answer(copy.execute("SET x=new"));
  expect(result).toBe("OK");
  expect(index).toBeGreaterThan(first);
  expect(dump(copy)[0]).toMatchObject({ key: "x", value: "new", createRevision: old[0]!.createRevision });
  copy.crash();
  await copy.start();
  await world.until(() => copy.leads && copy.raft.appliedIndex === copy.raft.lastIndex);
  expect(dump(copy)[0]).toMatchObject({ value: "new", modifyRevision: index });

  // Back up the restored node and restore it again, on a machine whose clock is behind.
  const again = await restored(world, partsOf(await begin(world, copy)), { id, now: Date.now() - 3_600_000 });
  expect(dump(again)[0]).toMatchObject({ value: "new", modifyRevision: index });
  expect(again.node.firstIndex).toBeGreaterThanOrEqual(first + 2 ** 32);
});

test("log compaction pauses while a backup is read, and resumes afterwards", { tags: "long" }, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  const { leader } = world;
  await world.answer(leader.execute("SET x=0"));
  const backup = await begin(world, leader);
  for (let n = 0; n < 200; n++) await world.answer(leader.execute(`SET x=${n}`));
  await world.run(5000);
  expect(leader.rows.length).toBeGreaterThan(200);
  backup.end();
  for (let n = 0; n < 5; n++) await world.answer(leader.execute(`SET x=${n}`));
  await world.until(() => leader.rows.length < 100);
});

test("an open backup fails when its node stops", async () => {
  const world = await cluster();
  const [follower] = world.followers as [Machine];
  await world.answer(world.leader.execute("SET x=0"));
  const backup = await begin(world, follower);
  const stopped = new Waiting(follower.node.stop());
  await world.answer(stopped);
  expect(() => backup.next()).toThrow(expect.objectContaining({ code: "stopping", status: 503 }));
  const late = begin(world, follower, true);
  await expect(late).rejects.toMatchObject({ code: "stopping" });
});

test("without a majority only a stale backup is possible, and it includes possibly uncommitted entries", async () => {
  const world = await cluster();
  await world.answer(world.leader.execute("SET x=1"));
  const [follower, other] = world.followers as [Machine, Machine];
  const { leader } = world;
  other.crash();
  follower.crash();
  const lost = leader.execute("SET x=2", { timeoutMs: 100 });
  await world.run(50);
  const refused = new Waiting(leader.node.backup({ timeoutMs: 500, forward: true, stale: false }));
  await world.until(() => !refused.isPending);
  expect(() => refused.value).toThrow(expect.objectContaining({ status: 503 }));
  const copy = await restored(world, partsOf(await begin(world, leader, true)));
  expect(dump(copy)[0]).toMatchObject({ key: "x", value: "2" });
  await expect(world.answer(lost)).rejects.toMatchObject({ details: { outcome: "unknown" } });
});

const tally = defineStateMachine({
  initial: () => ({ sum: 0, texts: [] as string[] }),
  commands: {
    add: (state, by: number) => (state.sum += by),
    note: (state, text: string) => state.texts.push(text),
  },
});

test.each([
  ["before its state was ever stored", 3, 10],
  ["with commands after its stored state", 300, 2000],
])("a custom state machine is restored %s", { tags: "long" }, async (_, count, length) => {
  const world = await cluster([]);
  const states = new Map<string, { readonly state: { sum: number; texts: string[] } }>();
  const run = (id: string) => () => {
    const machine = tally.create();
    states.set(id, machine);
    return machine;
  };
  for (const id of ["A", "B", "C"]) {
    const others = ["A", "B", "C"].filter((other) => other !== id);
    const machine = world.add(id, others);
    machine.program = run(id);
  }
  await startOften(world);
  for (let n = 0; n < count; n++) await world.answer(world.leader.execute(`note "${"x".repeat(length)}"`));
  for (let n = 0; n < 3; n++) await world.answer(world.leader.execute("add 5"));
  const { id } = world.leader;
  const expected = structuredClone(states.get(id)!.state);
  expect(expected.sum).toBe(15);
  const parts = partsOf(await begin(world, world.leader));
  for (const machine of world.machines) machine.crash();
  const copy = await restored(world, parts, { id, program: run(id) });
  expect(states.get(id)!.state).toEqual(expected);
  expect((await world.answer(copy.execute("add 1"))).result).toBe(16);
  copy.crash();
  await copy.start();
  await world.until(() => copy.leads && copy.raft.appliedIndex === copy.raft.lastIndex);
  expect(states.get(id)!.state.sum).toBe(16);
});

test("a command that is in the log twice is executed only once when a backup is restored", async () => {
  const source = new CrashingStorage();
  const log = openLog(source);
  const configuration = { clusterId: "old", slots: [{ id: "N", storeId: "store", address: "http://n" }] };
  const bootstrap = { ...noopEntry(1), kind: "configuration", configuration } as const;
  const texts = ["add 1", "add 2", "add 2", "add 4"];
  const sequences = [0, 1, 1, 2];
  source.transactionSync(() => {
    log.saveHardState({ term: 1, votedFor: null });
    log.append([
      bootstrap,
      ...texts.map((text, at) => commandEntry(at + 2, { text, from: origin(sequences[at]!, { boot: 90 }) })),
    ]);
    log.bindCluster("old");
  });
  const copy = openApplier(source, log, programState).copyState()!;
  const parts = [...readSnapshot({ storage: source, log, copy, withTail: true }, 0)];
  const world = await cluster([]);
  const program = tally.create();
  const node = await restored(world, parts, { program: () => program });
  expect(program.state.sum).toBe(7);
  expect(node.log).toEqual(["add 1", "add 2", "add 4"]);
});

test("restoring a backup ends all sessions, and locks and the status work with the resulting indexes above 2^32", {
  tags: "long",
}, async () => {
  const world = await cluster(["A"]);
  for (const [id, behavior] of [
    [ONE, "release"],
    [TWO, "delete"],
  ] as const) {
    await send(world, create(id, { behavior, ttlMs: 60_000, lockDelayMs: 60_000 }));
    await send(world, acquire(behavior, id));
  }
  const machine = await restored(world, partsOf(await begin(world, world.leader)), { id: "A" });
  expect([...machine.store.sessions]).toEqual([]);
  expect(dump(machine)).toMatchObject([{ key: "release", value: "v" }]);
  await world.run(181_000);
  expect([...machine.store.takenKeys()]).toEqual([]);
  await send(world, create(TWO, { ttlMs: 2000 }));
  expect(await send(world, acquire("release", TWO))).toMatchObject({ token: machine.raft.lastIndex });
  expect(machine.raft.lastIndex).toBeGreaterThan(2 ** 32);
  for (let n = 0; n < 110; n++) await world.answer(machine.execute(`SET x=${n}`));
  expect(await world.answer(renew(machine, TWO))).toBe(true);
  await world.run(5000);
  machine.crash();
  await machine.start();
  expect(machine.node.status(100).log[0]?.cmd).toBe("SET x=10");
  expect(dump(machine)[0]).toMatchObject({ value: "v", lockIndex: 2, version: 4 });
});
