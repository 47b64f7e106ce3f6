import { expect, test } from "vitest";
import { SnapshotFrameReader } from "../../../../shared/replica/snapshots/frames.ts";
import { restoreBackup } from "../../../../shared/replica/snapshots/restore.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { CopiedKeys, keysIn } from "../../../../shared/store/snapshot/copied-keys.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { Random } from "../../../../sim/random.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster } from "../../../support/virtual/world.ts";

/** Store limits so low that the key table is flushed constantly, and most prefix deletions are only recorded at first. */
const BUSY = {
  dirtyKeys: 8,
  dirtyChanges: 40,
  keysPerFlush: 3,
  changesPerFlush: 4,
  deletedKeys: 1,
  deletionsWaiting: 4,
};

const shown = (store: KeyValueStore) =>
  [...store.dump()].map(({ value, ...rest }) => ({ ...rest, value: new TextDecoder().decode(value) }));

function randomStep(random: Random): Operation {
  const group = `g${random.int(0, 5)}/`;
  const key = `${group}${random.int(0, 29)}`;
  if (random.int(1, 12) === 1) return { type: "delete", key: group, recurse: true, cas: null };
  if (random.int(1, 4) === 1) return { type: "delete", key, recurse: false, cas: null };
  const value = new TextEncoder().encode(`<${random.uint32()}>`);
  return { type: "put", key, value, flags: random.int(0, 8), cas: null };
}

test.each([1, 2, 3, 4, 5, 6])(
  "a backup taken during random writes matches the log, and holds no other value, seed %i",
  { tags: "long" },
  async (seed) => {
    const random = new Random(seed, "backup");
    const world = await cluster([], { seed });
    const machine = world.add("A", []);
    machine.program = () => new KeyValueStore(BUSY);
    await machine.start();
    await world.until(() => machine.leads);
    const write = async (count: number) => {
      for (let n = 0; n < count; n++) {
        const operations = Array.from({ length: random.int(1, 5) }, () => randomStep(random));
        const bytes = encodeOperations({ atomic: false, operations });
        const options = { timeoutMs: 5000, forward: true };
        await world.answer(new Waiting(machine.node.execute(OPERATIONS_SCHEMA, bytes, options)));
      }
    };
    await write(150);
    const options = { timeoutMs: 5000, forward: true, stale: false };
    const backup = await world.answer(new Waiting(machine.node.backup(options)));
    const parts: Uint8Array[] = [];
    for (let part = backup.next(); part !== null; part = backup.next()) {
      parts.push(part);
      await write(random.int(0, 29));
    }
    backup.end();
    await write(50);

    const frames = [...new SnapshotFrameReader().read(Buffer.concat(parts))];
    const end = frames.at(-1)!;
    if (end.kind !== "end") throw new Error("it has no end");
    const expected = new KeyValueStore();
    expected.open(new CrashingStorage(), 0);
    for (const entry of LogStore.read(machine.storage).read(1, end.end.index, Number.POSITIVE_INFINITY))
      if (entry.kind === "command") expected.apply(entry);

    const storage = new CrashingStorage();
    const store = new KeyValueStore(BUSY);
    const names = { id: "N", address: "http://n", clusterId: "new", storeId: "store", now: 1 };
    async function* all() {
      yield* frames;
    }
    await restoreBackup(storage, all(), store, names);
    store.open(storage, LogStore.read(storage).applied);
    expect(shown(store)).toEqual(shown(expected));
    const values = Buffer.concat(parts).toString("latin1").match(/<\d+>/g);
    expect(values?.sort()).toEqual(
      shown(expected)
        .map(({ value }) => value)
        .sort(),
    );

    const copied = new CopiedKeys();
    const rows = frames.flatMap((frame) => (frame.kind === "rows" ? [frame.rows] : []));
    for (const some of rows) copied.noteChanges(some);
    const keys = rows
      .flatMap((some) => keysIn(some) ?? [])
      .reduce((sum, some) => sum + copied.count(some), copied.changed);
    expect(keys).toBe(shown(expected).length);
  },
);
