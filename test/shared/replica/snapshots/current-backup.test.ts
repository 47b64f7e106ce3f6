import { describe, expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../../shared/programs/objects/define-object.ts";
import { LogTail } from "../../../../shared/replica/log/log-tail.ts";
import type { Backup } from "../../../../shared/replica/requests.ts";
import { readBackupWithTail } from "../../../../shared/replica/snapshots/current-backup.ts";
import { openApplier } from "../../../../shared/replica/snapshots/offline.ts";
import { kindOf } from "../../../../shared/replica/state-machine/kind.ts";
import type { StateCopy, StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { DELETION_SCHEMA } from "../../../../shared/storage/deletion.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import type { DurableStorage } from "../../../../shared/storage/port.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import type { StoreKind } from "../../../../shared/store/store-kind.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import { wallTime } from "../../../support/virtual/expiry.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

const OPTIONS = { timeoutMs: 5000, forward: true };

const textOf = (parts: readonly Uint8Array[]) => Buffer.concat(parts).toString("latin1");
const oldIn = (parts: readonly Uint8Array[]) => textOf(parts).match(/OLD-\w+/g) ?? [];
const dump = ({ store }: Machine) =>
  [...store.dump()].map(({ value, ...rest }) => ({ ...rest, value: new TextDecoder().decode(value) }));

async function running(program: () => StateMachine, ids = ["A", "B", "C"]): Promise<World> {
  const world = await cluster([]);
  for (const id of ids) {
    const others = ids.filter((other) => other !== id);
    world.add(id, others).program = program;
  }
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.leaders.length === 1);
  return world;
}

/** Runs commands with idempotency keys, so that their results are stored. */
async function run(world: World, ...commands: string[]): Promise<void> {
  for (const command of commands) {
    const until = wallTime(world) + 60_000;
    const call = { id: `${Buffer.from(command).toHex().slice(-32).padStart(16, "0")}-${until}`, until };
    await world.answer(world.leader.execute(command, { call }));
  }
}

/** Leaves the leader alone, with these commands in its log and uncommitted. */
async function strand(world: World, ...commands: string[]): Promise<Machine> {
  const { leader } = world;
  world.isolate(leader);
  for (const command of commands) leader.execute(command, { timeoutMs: 100 });
  await world.run(50);
  return leader;
}

/** Reads the first parts of a backup, so that it has begun. */
const startOf = (backup: Backup) => [backup.next()!, backup.next()!];

describe("a backup of the store", () => {
  test.for([false, true])("holds no old value or result, stale: %s", async (stale) => {
    const world = await cluster();
    await run(world, "SET a=OLD-deleted", "SET b=OLD-put", "GET a", "DEL a", "SET b=new", "SET c=kept");
    await world.until(() => world.machines.every((one) => one.knowsAll));
    const expected = dump(world.leader);
    const parts = partsOf(await begin(world, world.followers[0]!, stale));
    expect(oldIn(parts)).toEqual([]);
    expect(dump(await restored(world, parts))).toEqual(expected);
  });

  test("keeps the idempotency keys, so that a retry is not executed again after a restore", async () => {
    const world = await cluster(["A"]);
    const until = wallTime(world) + 60_000;
    const call = { id: `0123456789abcdef-${until}`, until };
    await world.answer(world.leader.execute("SET a=first", { call }));
    await run(world, "SET a=second");
    const copy = await restored(world, partsOf(await begin(world, world.leader)));
    await world.answer(copy.execute("SET a=first", { call })).catch(() => undefined);
    expect(dump(copy)).toMatchObject([{ value: "second" }]);
  });

  test("can be empty", async () => {
    const world = await cluster(["A"]);
    const copy = await restored(world, partsOf(await begin(world, world.leader)));
    await world.answer(copy.execute("SET a=1"));
    expect(dump(copy)).toMatchObject([{ key: "a", value: "1" }]);
  });

  test("without a majority shows the effect of the last entries, and leaves the node as it was", async () => {
    const world = await cluster();
    await run(world, "SET a=OLD-applied", "SET b=OLD-deleted");
    const node = await strand(world, "SET a=OLD-tail", "SET a=new", "DEL b", "SET c=last");
    const before = dump(node);
    const backup = await begin(world, node, true);
    const parts = [...startOf(backup), ...partsOf(backup)];
    expect(oldIn(parts)).toEqual([]);
    expect(dump(node)).toEqual(before);
    expect(dump(await restored(world, parts))).toMatchObject([
      { key: "a", value: "new", version: 3 },
      { key: "c", value: "last" },
    ]);
  });

  test("without a majority holds the node's flushes back until it ends", async () => {
    const world = await running(() => new KeyValueStore({ dirtyKeys: 0, dirtyChanges: 0 }));
    await run(world, "SET a=1");
    for (const follower of world.followers) follower.crash();
    const node = await strand(world, "SET b=2");
    const flushed = () => node.storage.sql.exec("SELECT id FROM change_segments").toArray().length;
    const backup = await world.answer(
      new Waiting(node.node.backup({ ...OPTIONS, timeoutMs: 10, stale: true })),
    );
    const parts = startOf(backup);
    await world.run(3000);
    expect(flushed()).toBe(0);
    parts.push(...partsOf(backup));
    await world.until(() => flushed() > 0);
    expect(dump(await restored(world, parts))).toMatchObject([{ key: "a" }, { key: "b" }]);
  });

  test("without a majority fails if the cluster then replaces the last entries", async () => {
    const world = await cluster();
    const node = await strand(world, "SET a=lost");
    const backup = await begin(world, node, true);
    await world.until(() => world.leaders.some((one) => one !== node));
    world.heal();
    await world.run(2000);
    expect(() => partsOf(backup)).toThrow(expect.objectContaining({ code: "log-changed" }));
    backup.end();
    expect(node.fatal).toBeNull();
  });

  test("without a majority ignores entries that replace its own, but are not stored yet", async () => {
    const world = await cluster();
    const { storage } = await strand(world, "SET a=mine");
    const log = LogStore.read(storage);
    const store = new KeyValueStore();
    const applier = openApplier(storage, log, store);
    const tail = new LogTail(log);
    const backup = readBackupWithTail({ storage, log, tail, applier, kind: kindOf(store) as StoreKind });
    const [own] = tail.read(log.lastIndex, log.lastIndex, 0);
    const data = { ...own!.data, bytes: store.acceptText("SET b=else") };
    tail.stage({ ...own!, term: own!.term + 1, data }, 0);
    expect(dump(await restored(world, [...backup]))).toMatchObject([{ key: "a", value: "mine" }]);
  });

  test("without a majority never applies a group's deletion to the node's storage", async () => {
    const world = await cluster();
    await run(world, "SET a=kept");
    await world.run(2000);
    const { leader } = world;
    world.isolate(leader);
    new Waiting(leader.node.execute(DELETION_SCHEMA, new Uint8Array(0), OPTIONS));
    await world.run(50);
    await expect(begin(world, leader, true)).rejects.toMatchObject({ code: "no-copy" });
    expect(dump(leader)).toMatchObject([{ value: "kept" }]);
  });

  test("that is stale succeeds on a busy node with a majority", async () => {
    const world = await cluster();
    const { leader } = world;
    for (const follower of world.followers) follower.syncMs = 20;
    leader.execute("SET a=1");
    await world.run(5);
    expect(leader.raft.lastIndex).toBeGreaterThan(leader.raft.appliedIndex);
    const backup = await begin(world, leader, true);
    await run(world, "SET b=2", "SET c=3");
    expect(dump(await restored(world, partsOf(backup))).map(({ key }) => key)).not.toContain("b");
  });

  test("fails, and the node goes on, if too many keys change before it has read them", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A"]);
    const { leader } = world;
    const putAll = async (value: Uint8Array) => {
      for (let batch = 0; batch < 76; batch++) {
        const operations = Array.from(
          { length: 4000 },
          (_, at): Operation => ({ type: "put", key: `${batch}/${at}`, value, flags: 0, cas: null }),
        );
        const bytes = encodeOperations({ atomic: false, operations });
        await world.answer(new Waiting(leader.node.execute(OPERATIONS_SCHEMA, bytes, OPTIONS)));
      }
    };
    await putAll(Uint8Array.of(1));
    const backup = await begin(world, leader);
    await putAll(Uint8Array.of(2));
    expect(() => partsOf(backup)).toThrow(expect.objectContaining({ code: "copy-too-slow" }));
    backup.end();
    expect((await world.answer(leader.execute("SET a=1"))).result).toBe("OK");
  });

  test("of a subclass includes the tables that it adds to its copy", async () => {
    class Noting extends KeyValueStore {
      override *opening(storage: DurableStorage, applied: number): Generator<void, void> {
        storage.sql.exec("CREATE TABLE IF NOT EXISTS notes (note TEXT)");
        yield* super.opening(storage, applied);
      }

      override copy(): StateCopy {
        const copy = super.copy();
        const notes = { table: "notes", columns: ["note"], rows: [["own note"]] };
        return { ...copy, tables: [...copy.tables, "notes"], late: () => [...copy.late(), notes] };
      }
    }
    const world = await running(() => new Noting(), ["A"]);
    expect(textOf(partsOf(await begin(world, world.leader)))).toContain("own note");
  });
});

describe("a backup of an object", () => {
  const commands = {
    add: (state: { cards: string[] }, card: string) => state.cards.push(card),
    take: (state: { cards: string[] }) => state.cards.shift(),
    signIn: (_: { cards: string[] }, pin: string) => BigInt(pin) === 4711n,
  };
  const initial = () => ({ cards: [] as string[] });
  const users = defineObject({ initial, commands });

  async function restoredCards(world: World, parts: Uint8Array[], create = users.create): Promise<string[]> {
    const machine = create();
    const copy = await restored(world, parts, { program: () => machine });
    await world.answer(copy.execute('add "after"'));
    return machine.state.cards;
  }

  test("holds no deleted record, no result and no text of an exception", async () => {
    const world = await running(() => users.create());
    await run(world, 'add "OLD-card"', "take", 'signIn "OLD-password"', 'add "kept"');
    await world.run(2000);
    const parts = partsOf(await begin(world, world.followers[0]!));
    expect(oldIn(parts)).toEqual([]);
    expect(await restoredCards(world, parts)).toEqual(["kept", "after"]);
  });

  test("is the state at its start, however large and whatever changes meanwhile", {
    tags: "long",
  }, async () => {
    const world = await running(() => users.create(), ["A"]);
    const cards = ["a", "b", "c"].map((letter) => letter.repeat(400_000));
    for (const card of cards) await world.answer(world.leader.execute(`add "${card}"`));
    const backup = await begin(world, world.leader);
    await run(world, "take");
    const parts = startOf(backup);
    await run(world, 'add "later"');
    const found = await restoredCards(world, [...parts, ...partsOf(backup)]);
    expect(found.join() === [...cards, "after"].join()).toBe(true);
  });

  test("can be taken before the first command", async () => {
    const world = await running(() => users.create(), ["A"]);
    expect(await restoredCards(world, partsOf(await begin(world, world.leader)))).toEqual(["after"]);
  });

  test("without a majority shows the effect of the last entries", async () => {
    const world = await running(() => users.create());
    await run(world, 'add "OLD-card"');
    const node = await strand(world, 'add "last"', "take", 'signIn "OLD-password"');
    const parts = partsOf(await begin(world, node, true));
    expect(oldIn(parts)).toEqual([]);
    expect(await restoredCards(world, parts)).toEqual(["last", "after"]);
  });

  test("without a majority fails, and the node goes on, if the state of `legacy` cannot be stored", {
    tags: "long",
  }, async () => {
    class Pile {
      size = 0;
    }
    const piles = {
      initial: () => ({ pile: new Pile() }),
      commands: { add: ({ pile }: { pile: Pile }, text: string) => (pile.size += text.length) },
    };
    const legacy = defineStateMachine(piles);
    const world = await running(() => legacy.create());
    // Enough for a snapshot to be due.
    await world.answer(world.leader.execute(`add "${"a".repeat(400_000)}"`));
    const node = await strand(world, 'add "last"');
    node.crash();
    node.program = () => defineObject({ initial, commands, legacy }).create();
    await node.start();
    const backup = begin(world, node, true).then(partsOf);
    await expect(backup).rejects.toMatchObject({ code: "no-copy" });
    expect(node.fatal).toBeNull();
  });

  test.for([true, false])("keeps data that is not converted yet, with `legacy`: %s", async (hasLegacy) => {
    const legacy = defineStateMachine({ initial, commands });
    const converting = defineObject({ initial, commands, legacy });
    const world = await running(() => legacy.create(), ["A"]);
    const { leader } = world;
    await run(world, 'add "OLD-card"', "take", 'add "kept"');
    leader.crash();
    leader.program = () => (hasLegacy ? converting : users).create();
    await leader.start();
    await world.run(2000);
    const parts = partsOf(await begin(world, leader, true));
    if (hasLegacy) expect(oldIn(parts)).toEqual([]);
    expect(await restoredCards(world, parts, converting.create)).toEqual(["kept", "after"]);
  });
});
