import { expect, test, vi } from "vitest";
import { CLUSTER_VERSION_WITH_LOCKS } from "../../../../shared/raft/cluster-version.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { LOCKS } from "../../../../shared/store/locks/lock-table.ts";
import { Random } from "../../../../sim/random.ts";
import { SEED } from "../../../support/seed.ts";
import { Bench, del, put, TestStorage, utf8 } from "../support.ts";
import { acquire, create, destroy, expire, ONE, sessionId, step, TWO, transaction } from "./commands.ts";

const widePut = {
  type: "put",
  key: "k",
  value: "v",
  flags: 0,
  exactFlags: "3304740253564472344",
  cas: null,
} as const;
const NEW_COMMANDS = [
  create(ONE, { name: "é", ttlMs: 1000, lockDelayMs: 1000 }),
  acquire("k", ONE),
  transaction(step("set", "a"), step("get-tree", ""), step("delete-tree", "a")),
  { schema: OPERATIONS_SCHEMA, bytes: encodeOperations({ atomic: true, operations: [widePut] }) },
  destroy(ONE),
  expire(ONE, `delay ${ONE}`),
];

/** Returns a store in which session ONE has locked the key `k`, whose value is `v`. */
function withLock(): Bench {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS);
  bench.execute(create(ONE));
  bench.execute(acquire("k", ONE));
  bench.flush();
  return bench;
}

test("session and transaction commands change nothing if the cluster version is too low for them", () => {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS - 1);
  for (const command of NEW_COMMANDS)
    expect(JSON.stringify(bench.execute(command))).toContain("unknown-schema");
  expect([bench.store.lastChange, bench.store.lastSessionChange]).toEqual([0, 0]);
});

test("a key's value survives compaction after the session that locked the key has ended", () => {
  const bench = withLock();
  bench.execute(destroy(ONE));
  for (let steps = 0; steps < 5; steps++) bench.compact();
  bench.crash();
  expect(bench.storage.sql.exec("SELECT idx FROM entries").toArray()).toEqual([{ idx: 2 }]);
  expect(bench.store.get("k")).toMatchObject({ value: utf8("v"), modifyRevision: 3 });
});

test("after the end of a session has raised a key's ModifyIndex, a put of the same value keeps that index", () => {
  const bench = withLock();
  bench.command("SET k=v");
  bench.execute(destroy(ONE));
  bench.command("SET k=v");
  bench.execute(transaction(step("set", "k")));
  expect(bench.store.get("k")?.modifyRevision).toBe(4);
});

test.for([
  `UPDATE ${LOCKS.table} SET value = '${TWO}' WHERE name LIKE 'key%'`,
  `UPDATE ${LOCKS.table} SET value = CAST(value AS BLOB)`,
  `DELETE FROM ${LOCKS.table} WHERE name LIKE 'live%'`,
  `DELETE FROM ${LOCKS.table} WHERE name = 'sum'`,
  `DELETE FROM ${LOCKS.table}`,
  "UPDATE keys SET extra = NULL",
  "UPDATE keys SET extra = substr(extra, 2)",
  "UPDATE keys SET extra = CAST(extra AS BLOB)",
])("the store refuses to open if its lock data is corrupt: %s", (damage) => {
  const bench = withLock();
  bench.storage.sql.exec(damage);
  expect(() => bench.crash()).toThrow(expect.objectContaining({ code: "storage-damaged" }));
});

test("a program that builds on the store may have a table `locks` of its own", () => {
  const storage = new TestStorage();
  storage.sql.exec("CREATE TABLE locks (holder TEXT)");
  expect(() => new KeyValueStore().open(storage, 0)).not.toThrow();
});

test("corrupt lock commands never make the store throw, and a replay gives the same results", () => {
  const random = new Random(SEED, "bytes");
  const bench = withLock();
  const results = Array.from({ length: 600 }, () => {
    const { schema, bytes: whole } = random.pick(NEW_COMMANDS);
    const bytes = whole.slice(0, random.chance(0.1) ? random.int(0, whole.length) : undefined);
    while (random.chance(0.6))
      bytes[random.int(0, bytes.length)] = random.pick([0, 1, 2, 48, 255, random.int(0, 255)]);
    bench.store.describe(schema, bytes);
    bench.store.deletes(schema, bytes);
    const entry = bench.append(schema, bytes);
    while (!bench.store.prepare(entry));
    return bench.store.apply(entry);
  });
  expect(bench.crash()).toEqual(results);
});

test("a transaction that reads too much is rolled back, and large values are read over several loop turns", () => {
  const bench = withLock();
  for (let n = 0; n < 5; n++) bench.operations([put(`large/${n}`, new Uint8Array(1 << 20))]);
  bench.flush();
  const reads = [0, 1, 2].map((n) => step("get", `large/${n}`));
  expect(Array.from(bench.store.readTransaction(reads), (result) => result?.rows.length)).toEqual([
    undefined,
    3,
  ]);
  const result = bench.execute(transaction(step("delete", "k"), step("get-tree", "large/")));
  expect(JSON.stringify(result)).toContain("transaction-too-large");
  expect(bench.store.get("k")?.session).toBe(ONE);
});

const keysUnder = (prefix: string, length: number) => Array.from({ length }, (_, n) => prefix + n);

test("a session can lock at most 1024 keys, not counting deleted keys", { tags: "long" }, () => {
  const bench = withLock();
  const locks = keysUnder("many/", 1023).map((key) => step("lock", key, { session: ONE }));
  while (locks.length > 0) bench.execute(transaction(...locks.splice(0, 128)));
  expect(bench.execute(acquire("more", ONE))).toMatchObject({ refused: "too-many-locks" });
  expect(bench.execute(acquire("k", ONE))).toMatchObject({ token: 2 });
  bench.operations([del("many/5", { recurse: true })]);
  expect(bench.execute(acquire("more", ONE))).toMatchObject({ errors: [] });
});

test("a transaction's `get-tree` scans many deleted keys only once, incrementally, before the transaction is applied", () => {
  const bench = new Bench({ dirtyKeys: 2000, keysPerFlush: 2000 }).atClusterVersion(
    CLUSTER_VERSION_WITH_LOCKS,
  );
  const keys = keysUnder("t/", 2000);
  bench.operations(keys.map((key) => put(key, "v")));
  bench.flush();
  bench.operations(keys.slice(1).map((key) => del(key)));
  const { schema, bytes } = transaction(...Array.from({ length: 128 }, () => step("get-tree", "t/")));
  const entry = bench.append(schema, bytes);
  const statements = vi.spyOn(bench.storage.sql, "exec");
  let turns = 1;
  while (!bench.store.prepare(entry)) turns++;
  expect(turns).toBeGreaterThan(3);
  expect(statements.mock.calls.length).toBeLessThan(200);
  statements.mockClear();
  expect(bench.store.apply(entry)).toHaveProperty("rows.length", 128);
  expect(statements).not.toHaveBeenCalled();
});

test("a read-only transaction sees one point in time despite concurrent writes and compaction", () => {
  const bench = withLock();
  const keys = [...keysUnder("a/", 600), "b/1", "single"];
  bench.operations(keys.map((key) => put(key, "old")));
  bench.flush();
  const parts = bench.store.readTransaction([
    step("get-tree", "a/"),
    step("get-tree", "b/"),
    step("get", "single"),
  ]);
  expect(parts.next().value).toBeNull();
  bench.operations([del("a/", { recurse: true }), ...["b/1", "b/2", "single"].map((key) => put(key, "new"))]);
  for (let steps = 0; steps < 10; steps++) bench.compact();
  expect([...parts].at(-1)?.rows.map(({ key, value }) => [key, value])).toEqual(
    keys.sort().map((key) => [key, utf8("old")]),
  );
});

test("a session's subscribers are woken when it ends, and when the store is reopened", () => {
  const bench = withLock();
  const woken: unknown[] = [];
  for (const id of [ONE, TWO]) bench.store.onSessionChange(id, () => woken.push(id));
  bench.execute(destroy(ONE));
  expect(woken.splice(0)).toEqual([ONE]);
  bench.store.open(bench.storage, bench.durable);
  expect(woken.sort()).toEqual([ONE, TWO]);
});

test("the store holds at most 32,768 sessions and locks", { tags: "long" }, () => {
  const { store } = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS);
  let index = 0;
  const apply = (command: (typeof NEW_COMMANDS)[number]) =>
    store.apply({
      index: ++index,
      term: 1,
      kind: "command",
      size: 0,
      ordinal: 0,
      data: { time: 0, origin: null, ...command },
    });
  for (let n = 1; n <= 32_768; n++) apply(create(sessionId(n)));
  for (const more of [create(sessionId(0)), acquire("k", ONE)])
    expect(apply(more)).toMatchObject({ refused: "too-many-locks" });
  apply(destroy(TWO));
  expect(apply(acquire("k", ONE))).toMatchObject({ errors: [] });
});
