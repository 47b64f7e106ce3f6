import { runInDurableObject } from "cloudflare:test";
import { expect, test } from "vitest";
import { decodeRows, encodeRows } from "../../shared/replica/codec/packed-rows.ts";
import type { Frame, SnapshotEnd, SnapshotHead } from "../../shared/replica/snapshots/frames.ts";
import { SnapshotFrameReader } from "../../shared/replica/snapshots/frames.ts";
import { IncomingTables } from "../../shared/replica/snapshots/incoming-tables.ts";
import { applyAll, openApplier } from "../../shared/replica/snapshots/offline.ts";
import { readSnapshot } from "../../shared/replica/snapshots/snapshot.ts";
import type { UncountedEntry } from "../../shared/storage/entry.ts";
import { TEXT_SCHEMA } from "../../shared/storage/entry.ts";
import { recordInstalledSnapshot } from "../../shared/storage/install-snapshot.ts";
import { LogStore } from "../../shared/storage/log-store.ts";
import type { DurableStorage } from "../../shared/storage/port.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { dumpTables, MANY_KINDS, Statements } from "../support/own-tables.ts";
import { testEnv } from "./support/cluster.ts";

const openLog = (storage: DurableStorage, id: string) =>
  LogStore.open(storage, { id, mintStoreId: () => `store of ${id}` });

function open(storage: DurableStorage, id: string) {
  const log = openLog(storage, id);
  const store = new KeyValueStore();
  const applier = openApplier(storage, log, store);
  log.saveChecked(storage);
  return { log, store, applier };
}

/** Fills a storage with `count` commands, and applies them all. */
function fill(storage: DurableStorage, id: string, count: number) {
  const entries = Array.from({ length: count }, (_, at): UncountedEntry => {
    const bytes = new TextEncoder().encode(`SET k${at}=${id}`);
    const data = { time: 0, origin: null, schema: TEXT_SCHEMA, bytes };
    return { index: at + 1, term: 1, kind: "command", size: bytes.length, data };
  });
  const first = open(storage, id).log;
  storage.transactionSync(() => {
    first.saveHardState({ term: 1, votedFor: id });
    first.append(entries);
    first.bindCluster("cluster");
  });
  const { log, store, applier } = open(storage, id);
  applyAll(log, applier, () => storage.transactionSync(() => applier.flush(true)));
  return { log, store };
}

const keysOf = (store: KeyValueStore) => [...store.dump()].map(({ key, value }) => [key, value.length]);

test("installing a snapshot replaces a Durable Object's tables with the sender's", async () => {
  const sent = await runInDurableObject(testEnv.PLAIN.getByName("sender"), (_, { storage }) => {
    const { log, store } = fill(storage, "sender", 3000);
    return { keys: keysOf(store), parts: [...readSnapshot({ storage, log, copy: store.copy() }, 0)] };
  });
  await runInDurableObject(testEnv.PLAIN.getByName("receiver"), (_, { storage }) => {
    fill(storage, "receiver", 1500);
    const tables = new IncomingTables(storage.sql);
    const reader = new SnapshotFrameReader();
    const frames: Frame[] = sent.parts.flatMap((bytes) => [...reader.read(bytes)]);
    for (const frame of frames) {
      if (frame.kind === "rows") storage.transactionSync(() => tables.add(frame.rows));
    }
    const { start } = (frames[0] as { head: SnapshotHead }).head;
    const { end } = frames.at(-1) as { end: SnapshotEnd };
    storage.transactionSync(() => {
      tables.install(end.tables);
      recordInstalledSnapshot(storage.sql, { ...end, start });
    });
    const { log, store } = open(storage, "receiver");
    expect(log).toMatchObject({ applied: 3000, clusterId: "cluster", storeId: "store of receiver" });
    expect(keysOf(store)).toEqual(sent.keys);
    while (tables.hasObsolete) storage.transactionSync(() => tables.removeObsoleteStep());
    const left = storage.sql
      .exec("SELECT name FROM sqlite_master WHERE name GLOB 'raft_scratch_*'")
      .toArray();
    expect(left).toEqual([]);
    expect(keysOf(store)).toEqual(sent.keys);
  });
});

test("a snapshot transfers every kind of custom table between Durable Objects", async () => {
  const prepare = (storage: DurableStorage, id: string) => {
    const log = openLog(storage, id);
    for (const statement of MANY_KINDS) storage.sql.exec(statement);
    return openApplier(storage, log, new Statements());
  };
  const sent = await runInDurableObject(testEnv.PLAIN.getByName("own sender"), (_, { storage }) => {
    const applier = prepare(storage, "sender");
    storage.sql.exec("INSERT INTO codes VALUES ('new'); CREATE TABLE later (a)");
    const copy = applier.copyState()!;
    const rows = [...copy.late()].map(encodeRows);
    return { rows, tables: copy.tables, schema: copy.schema!(), dump: dumpTables(storage.sql) };
  });
  await runInDurableObject(testEnv.PLAIN.getByName("own receiver"), async (_, { storage }) => {
    prepare(storage, "receiver");
    const tables = new IncomingTables(storage.sql, () => true);
    for (const rows of sent.rows) storage.transactionSync(() => tables.add(decodeRows(rows)));
    storage.transactionSync(() => tables.install(sent.tables, sent.schema));
    openApplier(storage, openLog(storage, "receiver"), new Statements());
    await storage.sync();
    expect(dumpTables(storage.sql)).toEqual(sent.dump);
  });
});
