import { expect, test } from "vitest";
import type { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { Bench, put, text } from "../support.ts";

const KEYS = Array.from({ length: 1500 }, (_, at) => `k${String(at).padStart(4, "0")}`);
const damage = expect.objectContaining({ code: "storage-damaged" });
const middle = (change: string) => `UPDATE keys SET ${change} WHERE key = CAST('k0700' AS BLOB)`;

/** A store whose keys are all in the table, and none in memory. */
function filled(): Bench {
  const bench = new Bench();
  for (let from = 0; from < KEYS.length; from += 100) {
    bench.operations(KEYS.slice(from, from + 100).map((key) => put(key, `value of ${key}`)));
    bench.flush();
  }
  bench.operations([put("k0003", "newer")]);
  bench.flush();
  bench.crash();
  return bench;
}

const DAMAGES: readonly [what: string, query: string][] = [
  ["an altered key", middle("key = CAST('j0700' AS BLOB)")],
  ["a key with an extra byte", middle("key = CAST('k07000' AS BLOB)")],
  ["an altered revision", middle("revision = revision + 4")],
  ["a revision raised by 2^32", middle("revision = revision + 4294967296")],
  ["an altered value offset", middle("value_offset = value_offset + 1")],
  ["an altered value length", middle("value_length = value_length - 1")],
  ["an altered create revision", middle("create_revision = 3")],
  ["a live key marked as deleted", middle("version = 0")],
  ["altered flags", middle("flags = 8")],
  ["an altered checksum", middle("checksum = checksum + 1")],
  ["no checksum", middle("checksum = NULL")],
  ["a missing row", "DELETE FROM keys WHERE key = CAST('k0700' AS BLOB)"],
  ["an extra row", "INSERT INTO keys SELECT CAST('k07001' AS BLOB), 1, 1, 1, 1, 1, 1, 1, NULL"],
];

test.each([
  ...DAMAGES,
  ["a missing last row", "DELETE FROM keys WHERE key = (SELECT max(key) FROM keys)"],
  ["an empty table", "DELETE FROM keys"],
])("the store refuses to open with this damage in the key table: %s", (_, query) => {
  const bench = filled();
  bench.storage.database.exec(query);
  expect(() => bench.crash()).toThrow(damage);
  expect(() => bench.crash()).toThrow(/damaged: table keys, /);
});

test("the store refuses to open if a key row is valid but outdated", () => {
  const bench = new Bench();
  const { database } = bench.storage;
  bench.operations([put("a", "1"), put("b", "1")]);
  bench.flush();
  database.exec("CREATE TEMP TABLE older AS SELECT * FROM keys WHERE key = CAST('a' AS BLOB)");
  bench.operations([put("a", "2")]);
  bench.flush();
  database.exec("INSERT OR REPLACE INTO keys SELECT * FROM older");
  expect(() => bench.crash()).toThrow("table keys, all rows: some rows are out of date");
});

test.each(DAMAGES)(
  "damage to the key table at run time never produces a wrong result: %s",
  { tags: "long" },
  (_, query) => {
    const answers: readonly [what: string, read: (store: KeyValueStore) => unknown, truth: unknown][] = [
      ["the key", (store) => text(store.get("k0700")?.value), "value of k0700"],
      ["the key's last change", (store) => store.lastChangeOf("k0700"), 8],
      ["a list of it", (store) => store.list("k0700").map(({ value }) => text(value)), ["value of k0700"]],
      ["a list around it", (store) => store.list("k07").length, 100],
      ["a list of keys", (store) => [...store.scanKeys("")].length, KEYS.length],
      ["the prefix's last change", (store) => store.lastChangeUnder("k07"), 8],
      ["whether the prefix has changed", (store) => store.hasChangedUnder("k07", 7), true],
      ["the key after it", (store) => text(store.get("k0701")?.value), "value of k0701"],
      ["a key that would be near", (store) => store.get("k0700/1"), null],
    ];
    let refused = 0;
    const bench = filled();
    const { database } = bench.storage;
    for (const [what, read, truth] of answers) {
      bench.crash();
      database.exec(`BEGIN; ${query}`);
      try {
        expect(read(bench.store), what).toEqual(truth);
      } catch (error) {
        expect(error, what).toEqual(damage);
        refused++;
      }
      database.exec("ROLLBACK");
    }
    expect(refused).toBeGreaterThan(0);
  },
);

test("reading a value from an entry that was corrupted after startup throws, and notifies the node", () => {
  const bench = filled();
  const failures: unknown[] = [];
  bench.store.open(bench.storage, bench.durable, (error) => failures.push(error));
  bench.storage.database.exec(
    "UPDATE entries SET body = CAST(replace(body, 'value', 'other') AS BLOB) WHERE idx = 8",
  );
  expect(() => bench.store.get("k0700")).toThrow(/damaged: table entries, idx=8: /);
  expect(() => bench.store.list("k07")).toThrow(damage);
  expect(failures).toEqual([damage, damage]);
  expect(() => bench.store.get("")).toThrow("the key is empty");
  expect(failures).toHaveLength(2);
});

test("checksums stay valid when writes and reads alternate, in any key order", () => {
  const bench = new Bench({ dirtyKeys: 50, dirtyChanges: 200, keysPerFlush: 20 });
  const present = new Set<string>();
  for (let round = 0; round < 120; round++) {
    const keys = Array.from({ length: 20 }, (_, at) => `${((round * 20 + at) * 7919) % 1999}/ö${at % 3}`);
    bench.operations(keys.map((key) => put(key, `${round}`)));
    for (const key of keys) present.add(key);
    bench.flush();
    if (round % 30 === 29) bench.crash();
    expect(bench.store.get(`none ${round}`)).toBeNull();
    expect(
      bench.store
        .list(`${round}`)
        .map(({ key }) => key)
        .sort(),
    ).toEqual([...present].filter((key) => key.startsWith(`${round}`)).sort());
  }
  expect([...bench.store.scanKeys("")]).toHaveLength(present.size);
});
