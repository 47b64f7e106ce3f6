import { runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import { LogStore } from "../../shared/storage/log-store.ts";
import type { DurableStorage } from "../../shared/storage/port.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { KeyTables } from "../../shared/store/tables/key-tables.ts";
import { verifyKeys } from "../../shared/store/tables/verify-keys.ts";
import { runSteps } from "../../shared/util/run-steps.ts";
import { command } from "../shared/storage/entries.ts";
import { testEnv } from "./support/cluster.ts";

/** Asserts that no SQL cursor is open, by dropping a table. SQLite refuses that while any statement is unfinished. */
function expectNoneOpen({ sql }: DurableStorage): void {
  sql.exec("CREATE TABLE passing (x)");
  expect(() => sql.exec("DROP TABLE passing")).not.toThrow();
}

const inObject = (name: string, work: (storage: DurableStorage) => void) =>
  runInDurableObject(testEnv.PLAIN.getByName(name), (_, { storage }) => work(storage));

const identity = { id: "A", mintStoreId: () => "a1" };

it("opening a log of several pages leaves no SQL cursor open", async () => {
  await inObject("cursor-log", (storage) => {
    const log = LogStore.open(storage, identity);
    const body = new Uint8Array(1_000_000);
    storage.transactionSync(() => {
      log.saveHardState({ term: 1, votedFor: null });
      log.append(Array.from({ length: 9 }, (_, at) => command(at + 1, 1, body)));
    });
    expectNoneOpen(storage);
    expect(LogStore.open(storage, identity).lastIndex).toBe(9);
    expectNoneOpen(storage);
  });
});

it("the store leaves no cursor open when it looks up a key", async () => {
  await inObject("cursor-keys", (storage) => {
    const log = LogStore.open(storage, identity);
    const store = new KeyValueStore({ dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1 });
    store.open(storage, 0);
    storage.transactionSync(() => {
      log.saveHardState({ term: 1, votedFor: null });
      for (const entry of log.append([command(1, 1, "SET a=1")])) store.apply(entry);
      store.flush();
    });
    expectNoneOpen(storage);
    const tables = new KeyTables(storage.sql);
    runSteps(verifyKeys(storage, tables, null, () => undefined));
    expectNoneOpen(storage);
    const found = tables.find(Uint8Array.of(0x61));
    expect(found?.revision).toBe(1);
    expectNoneOpen(storage);
    expect(tables.values.read(found!)).toEqual(new TextEncoder().encode("1"));
    expectNoneOpen(storage);
  });
});
