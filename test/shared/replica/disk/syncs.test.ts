import { describe, expect, test } from "vitest";
import { programTables } from "../../../../cli/backup/program-state.ts";
import { SnapshotFrameReader } from "../../../../shared/replica/snapshots/frames.ts";
import { restoreBackup } from "../../../../shared/replica/snapshots/restore.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { DELETION } from "../../../../shared/storage/deletion.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { tablesHolding } from "../../../../sim/groups/tables-holding.ts";
import { Statements } from "../../../support/own-tables.ts";
import { begin, partsOf } from "../../../support/virtual/backups.ts";
import { HOUR, put } from "../../../support/virtual/expiry.ts";
import { Group } from "../../../support/virtual/groups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { remove } from "../../../support/virtual/members.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import { settled, Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, World } from "../../../support/virtual/world.ts";

/** Tests the syncs that a node makes apart from its group commits. */

test.each([
  ["a whole", 1],
  ["a compacted", 100],
])("a node with %s log starts only once its new boot number is durable", async (_, writes) => {
  const world = await cluster(["A"], { compaction });
  const machine = world.leader;
  await write(world, writes);
  await world.run(3000);
  expect(machine.status.logStart > 0).toBe(writes > 1);
  machine.crash();
  machine.storage.stall();
  const started = new Waiting(machine.start());
  await settled();
  expect(started.isPending).toBe(true);
  machine.storage.resume();
  await world.answer(started);
});

test("a node that learns of its removal stops only once that is durable", async () => {
  const world = await cluster();
  const [removed] = world.followers as [Machine];
  removed.crash();
  await remove(world, world.leader, removed.id);
  await world.run(60_000);
  removed.syncMs = 100;
  await removed.start();
  await world.until(() => removed.fatal !== null);
  removed.crash();
  await expect(removed.start()).rejects.toThrow("was removed");
});

test("a deleted group's data does not return after a crash", async () => {
  const group = await Group.start(REGISTERS[0]);
  await group.swap("key", "secret");
  await group.settle();
  await group.execute(DELETION);
  await group.run(10);
  group.A.crash();
  expect(tablesHolding(group.A.storage.sql, "secret")).toEqual([]);
});

// On Node, only a sync can start a checkpoint. Without one, the write-ahead log would grow with the data.
describe("a large state is synced in parts", { tags: "long" }, () => {
  /** Returns a list that collects the number of unsynced transactions before each new one. */
  function watchBacklog(storage: CrashingStorage): number[] {
    const backlog: number[] = [];
    const transact = storage.transactionSync.bind(storage);
    storage.transactionSync = (work) => {
      backlog.push(storage.unsynced);
      return transact(work);
    };
    return backlog;
  }

  async function expectSyncedInParts(
    world: World,
    restoredBy: (storage: CrashingStorage) => StateMachine,
    limit: number,
  ): Promise<void> {
    await world.run(3000);
    const parts = partsOf(await begin(world, world.leader));
    const storage = new CrashingStorage();
    const inRestore = watchBacklog(storage);
    const reader = new SnapshotFrameReader();
    async function* frames() {
      for (const part of parts) yield* reader.read(part);
    }
    const names = { id: "N", address: "http://n.example", clusterId: "new", storeId: "new", now: Date.now() };
    await restoreBackup(storage, frames(), restoredBy(storage), names, world.leader.program !== null);
    expect(Math.max(...inRestore)).toBeLessThan(limit);
    expect(storage.unsynced).toBe(0);

    const joiner = world.add("B", ["A"]);
    joiner.syncMs = 0;
    joiner.joins = {};
    joiner.program = world.leader.program;
    await joiner.start();
    const inSnapshot = watchBacklog(joiner.storage);
    await world.until(() => joiner.eventsOf("snapshot-taken").length > 0);
    expect(Math.max(...inSnapshot)).toBeLessThan(limit);
  }

  test("if it has many tables", async () => {
    const world = new World(["A"], { compaction });
    const machine = world.machine("A");
    machine.program = () => new Statements();
    await machine.start();
    for (let n = 0; n < 150; n++) await world.answer(machine.execute(`CREATE TABLE t${n} AS SELECT 1 AS v`));
    await expectSyncedInParts(world, ({ sql }) => programTables(sql), 80);
  });

  test("if it has many keys that expire", async () => {
    const world = await cluster(["A"], { compaction });
    for (let batch = 0; batch < 16; batch++) {
      const keys = Array.from({ length: 1000 }, (_, n) => `${batch}/${n}`);
      await world.answer(put(world.leader, keys, { inMs: HOUR }));
    }
    await write(world, 100);
    await expectSyncedInParts(world, () => new KeyValueStore(), 28);
  });
});
