import { expect, test, vi } from "vitest";
import { rowChecksum } from "../../../../shared/storage/entry-row.ts";
import { readMeta } from "../../../../shared/storage/meta.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { Bench, del, put } from "../support.ts";

/** Tests deleting a prefix with a range tombstone. A later sweep removes the individual keys. */

const names = ["a/1", "a/2", "a/3", "a/4", "b"];
const all = del("a/", { recurse: true });

function filled(deletedKeys = 1): Bench {
  const bench = new Bench({
    dirtyKeys: 1,
    dirtyChanges: 1,
    keysPerFlush: 1,
    deletedKeys,
  });
  bench.operations(names.map((name) => put(name, "v")));
  rest(bench);
  return bench;
}

/** Flushes until the tables have all changes. */
function rest(bench: Bench): void {
  for (let flushes = 0; flushes < 200; flushes++) bench.flush();
}

const keysOf = (bench: Bench) => [...bench.store.scanKeys("")];
const pending = (bench: Bench) => bench.rows("prefix_deletions").length;

test("keys under a deleted prefix are absent immediately, after a restart, and after their rows are cleaned up", () => {
  const bench = filled();
  expect(bench.operations([all])).toMatchObject({ ok: true });
  expect(keysOf(bench)).toEqual(["b"]);
  bench.flush();
  expect(pending(bench)).toBe(1);
  bench.crash();
  expect(keysOf(bench)).toEqual(["b"]);
  expect(bench.store.get("a/3")).toBeNull();
  rest(bench);
  expect(pending(bench)).toBe(0);
  bench.crash();
  expect(keysOf(bench)).toEqual(["b"]);
});

test("after a prefix delete, a failed put does not revive a key, and the row cleanup keeps a recreated key", () => {
  const bench = filled();
  bench.operations([all]);
  // This CAS put fails, because the key has been deleted.
  bench.operations([put("a/3", "w", { cas: 1 })]);
  bench.operations([put("a/4", "w")]);
  rest(bench);
  bench.crash();
  expect(keysOf(bench)).toEqual(["a/4", "b"]);
  expect(bench.store.get("a/4")).toMatchObject({ createRevision: 4, version: 1 });
});

test("before a log entry that deletes many prefixes is applied, the affected keys are looked up incrementally", () => {
  const bench = new Bench();
  const places = Array.from({ length: 1000 }, (_, at) => `${at}/`);
  bench.operations(places.flatMap((place) => [put(`${place}a`, "v"), put(`${place}b`, "v")]));
  const operations = places.map((place) => del(place, { recurse: true }));
  const entry = bench.append(OPERATIONS_SCHEMA, encodeOperations({ atomic: false, operations }));
  const statements = vi.spyOn(bench.storage.sql, "exec");
  let steps = 1;
  while (!bench.store.prepare(entry)) steps++;
  expect(steps).toBeGreaterThan(5);
  // The overhead of a statement exceeds the cost of one lookup, so each statement looks up many prefixes.
  expect(statements.mock.calls.length).toBeLessThan(50);
  expect(keysOf(bench)).toHaveLength(2000);
  bench.store.apply(entry);
  expect(keysOf(bench)).toEqual([]);
});

test("a batch of 300 prefix deletes with one invalid UTF-8 prefix is rejected without stopping the node", () => {
  const bench = filled(1);
  const operations = Array.from({ length: 300 }, () => del("a/", { recurse: true }));
  const bytes = encodeOperations({ atomic: false, operations });
  bytes[bytes.lastIndexOf(0x61)] = 0xff;
  const entry = bench.append(OPERATIONS_SCHEMA, bytes);
  expect(bench.store.prepare(entry)).toBe(true);
  expect(bench.store.apply(entry)).toMatchObject({ refused: "bad-operation" });
  expect(keysOf(bench)).toEqual(["a/1", "a/2", "a/3", "a/4", "b"]);
});

test("an entry that deletes several prefixes counts as a change under each of their parent prefixes", () => {
  const bench = filled(0);
  bench.operations([put("c/d/1", "v"), put("c/d/2", "v")]);
  bench.operations([all, del("c/d/", { recurse: true })]);
  for (const prefix of ["", "a", "a/", "c", "c/", "c/d/"]) {
    expect(bench.store.lastChangeUnder(prefix), prefix).toBe(3);
    expect(bench.store.hasChangedUnder(prefix, 2), prefix).toBe(true);
  }
});

test("finding the last change under a prefix does not read the keys of earlier deletions", () => {
  const bench = filled(0);
  bench.operations(Array.from({ length: 2000 }, (_, i) => put(`a/old/${i}`, "v")));
  rest(bench);
  bench.operations([all]);
  bench.operations([put("a/new", "v")]);
  bench.operations([all]);
  const statements = vi.spyOn(bench.storage.sql, "exec");
  expect(bench.store.lastChangeUnder("a/old/")).toBe(3);
  expect(statements.mock.calls.length).toBeLessThan(20);
});

test("a list that was opened before a prefix deletion still shows the deleted keys", () => {
  const bench = filled();
  const pages = bench.store.scanKeys("");
  bench.operations([all]);
  rest(bench);
  expect([...pages]).toEqual(names);
  expect(keysOf(bench)).toEqual(["b"]);
});

test("a scan opened between two prefix deletes is unaffected when the first delete's rows are cleaned up", () => {
  const bench = filled();
  const older = bench.store.scanKeys("");
  bench.operations([all]);
  bench.operations(names.map((name) => put(name, "w")));
  rest(bench);
  const pages = bench.store.scanKeys("");
  bench.operations([all]);
  expect([...older]).toEqual(names);
  rest(bench);
  expect([...pages]).toEqual(names);
  rest(bench);
  expect(pending(bench)).toBe(0);
});

test.each(["scan", "scanKeys"] as const)(
  "an abandoned %s does not block the cleanup of a deleted prefix's rows",
  (read) => {
    const bench = filled();
    for (const _ of bench.store[read]("")) break;
    bench.operations([all]);
    rest(bench);
    expect(pending(bench)).toBe(0);
  },
);

test("a prefix deletion wakes a subscriber only if one of its keys was deleted", () => {
  const bench = filled();
  const woken: string[] = [];
  for (const name of ["a/2", "a/5", "b"]) bench.store.onChange(name, () => woken.push(name));
  for (const prefix of ["", "a/", "a/3", "a/6", "b"]) {
    bench.store.onChangeUnder(prefix, () => woken.push(`${prefix}*`));
  }
  bench.operations([all]);
  expect([...new Set(woken)].sort()).toEqual(["*", "a/*", "a/2", "a/3*"]);
});

test("a woken subscriber may subscribe again at once, for the next change", () => {
  const bench = filled();
  const woken: string[] = [];
  const wait = (name: string, subscribe: "onChange" | "onChangeUnder") => {
    const cancel = bench.store[subscribe](name, () => {
      woken.push(name);
      cancel();
      if (woken.length < 10) wait(name, subscribe);
    });
  };
  wait("a/2", "onChange");
  wait("a/3", "onChangeUnder");
  bench.operations([all]);
  expect(woken).toEqual(["a/2", "a/3"]);
});

/**
 * Writes `keys` keys under each of `prefixes` new prefixes, then deletes the prefixes. Returns the number of range
 * tombstones still to sweep.
 */
function replaceAll(bench: Bench, prefixes: number, keys: number): number {
  const under = Array.from({ length: prefixes }, (_, i) => `${bench.last}/${i}/`);
  bench.operations(under.flatMap((prefix) => Array.from({ length: keys }, (_, i) => put(prefix + i, "v"))));
  bench.flush();
  bench.operations(under.map((prefix) => del(prefix, { recurse: true })));
  bench.flush();
  expect(keysOf(bench)).toEqual([]);
  const rows = bench.rows("prefix_deletions", "json_array_length(deletions) AS length");
  return rows.reduce((sum, { length }) => sum + Number(length), 0);
}

test.each([
  [20, 2],
  [1, 1000],
])(
  "range tombstones do not accumulate when %i prefixes of %i keys each are deleted repeatedly",
  { tags: "long" },
  (prefixes, keys) => {
    const limits = { dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1, deletedKeys: 0 };
    const bench = new Bench({ ...limits, deletionsWaiting: 8 * prefixes });
    const left = Array.from({ length: 60 }, () => replaceAll(bench, prefixes, keys));
    expect(Math.max(...left)).toBeLessThan(24 * prefixes);
  },
);

test("a flush cleans up only a few range tombstones, unless their backlog is over the limit", {
  tags: "long",
}, () => {
  const flushesFor = (deletionsWaiting: number) => {
    const limits = { dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 512, deletedKeys: 0 };
    const bench = new Bench({ ...limits, deletionsWaiting });
    const prefixes = Array.from({ length: 1000 }, (_, at) => `${at}/`);
    bench.operations(prefixes.flatMap((prefix) => [put(`${prefix}a`, "v"), put(`${prefix}b`, "v")]));
    rest(bench);
    bench.operations(prefixes.map((prefix) => del(prefix, { recurse: true })));
    let flushes = 0;
    do bench.flush();
    while (++flushes && pending(bench) > 0);
    return flushes;
  };
  expect(flushesFor(1000)).toBeGreaterThan(100);
  expect(flushesFor(0)).toBeLessThan(50);
});

test("the many long range tombstones of one flush fit a Durable Object's row size limit", {
  tags: "long",
}, () => {
  const bench = new Bench({ dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 512, deletedKeys: 0 });
  const prefixes = Array.from({ length: 1000 }, (_, i) => `${"\u0001".repeat(500)}${i}/`);
  bench.operations([put("b", "v"), ...prefixes.map((prefix) => put(`${prefix}x`, "v"))]);
  rest(bench);
  bench.operations(prefixes.map((prefix) => del(prefix, { recurse: true })));
  bench.flush();
  const [longest] = bench.rows("prefix_deletions", "max(length(deletions)) AS bytes");
  expect(longest!.bytes).toBeLessThan(2e6);
  bench.crash();
  expect(keysOf(bench)).toEqual(["b"]);
  rest(bench);
  expect(pending(bench)).toBe(0);
});

test.each([
  ["is missing", "DELETE FROM prefix_deletions"],
  ["was changed", `UPDATE prefix_deletions SET deletions = '[["b",2]]'`],
])("the store refuses to open if a stored prefix deletion %s", (_, query) => {
  const bench = filled();
  bench.operations([all]);
  bench.flush();
  bench.storage.database.exec(query);
  expect(() => bench.crash()).toThrow(/damaged: table prefix_deletions, /);
});

test.each([
  { version: 2, deletedKeys: 4, noted: 0, after: 2 },
  { version: 2, deletedKeys: 3, noted: 1, after: 3 },
  { version: 4, deletedKeys: 3, noted: 1, after: 4 },
])(
  "the first range tombstone raises the schema version to 3: %o",
  ({ version, deletedKeys, noted, after }) => {
    const bench = filled(deletedKeys);
    const { database } = bench.storage;
    database.exec("CREATE TABLE meta (key TEXT PRIMARY KEY, value NOT NULL, checksum INTEGER NOT NULL)");
    const insert = database.prepare("INSERT INTO meta VALUES (?, ?, ?)");
    const meta = { schemaVersion: version, id: "A", storeId: "s", boot: 1, applied: 0, checkedBoot: 1 };
    for (const [key, value] of Object.entries(meta)) insert.run(key, value, rowChecksum(key, value));
    bench.crash();
    bench.operations([all]);
    bench.flush();
    expect(keysOf(bench)).toEqual(["b"]);
    expect(pending(bench)).toBe(noted);
    expect(readMeta(bench.storage.sql).schemaVersion).toBe(after);
  },
);
