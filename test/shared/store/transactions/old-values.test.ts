import { expect, test, vi } from "vitest";
import { CLUSTER_VERSION_WITH_LOCKS } from "../../../../shared/raft/cluster-version.ts";
import { sumOfValue } from "../../../../shared/store/memory/key-record.ts";
import { acquire, create, ONE, step, transaction } from "../locks/commands.ts";
import { Bench, del, put, text, utf8 } from "../support.ts";

/** Putting a key's current value changes nothing. Tests that a transaction detects this, and reads old values only if it must. */

const KEYS = Array.from({ length: 64 }, (_, n) => `k/${n}`);

const set = (key: string, value: string, flags = 0) => step("set", key, { value: utf8(value), flags });
const setAll = (value: string, flags = 0) => transaction(...KEYS.map((key) => set(key, value, flags)));

/** Returns a store in which each key was written by a separate log entry, and no value is cached. */
function afterSinglePuts(value: string): Bench {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS);
  for (const key of KEYS) bench.operations([put(key, value)]);
  bench.flush();
  return bench;
}

function entriesRead({ storage }: Bench, work: () => void): number {
  const statements = vi.spyOn(storage.sql, "exec");
  work();
  const reads = statements.mock.calls.filter(([query]) => /SELECT.*FROM entries/s.test(query));
  statements.mockRestore();
  return reads.length;
}

test("overwriting a value with a different one of the same length does not read the old value", () => {
  const bench = afterSinglePuts("one");
  for (const command of [setAll("two"), setAll("six")]) {
    expect(entriesRead(bench, () => bench.execute(command))).toBe(0);
    bench.flush();
  }
  expect(entriesRead(bench, () => bench.operations([put("k/0", "ten")]))).toBe(0);
  expect(bench.store.list("").map(({ version }) => version)).toEqual(KEYS.map((_, n) => (n === 0 ? 4 : 3)));
});

test("a put of an unchanged value prefetches the old value to compare them, and keeps the key's modify index", () => {
  const bench = afterSinglePuts("one");
  const { schema, bytes } = setAll("one");
  const entry = bench.append(schema, bytes);
  const prepare = () => {
    while (!bench.store.prepare(entry));
  };
  expect(entriesRead(bench, prepare)).toBe(KEYS.length);
  expect(entriesRead(bench, () => bench.store.apply(entry))).toBe(0);
  expect(bench.store.lastChange).toBe(KEYS.length);
});

test("after a restart, a put reads the old value to detect a no-op, unless the flags already differ", () => {
  const bench = afterSinglePuts("one");
  bench.crash();
  bench.execute(transaction(set("k/0", "one"), set("k/1", "two")));
  expect([bench.store.get("k/0")?.version, bench.store.get("k/1")?.version]).toEqual([1, 2]);
  expect(entriesRead(bench, () => bench.execute(setAll("one", 7)))).toBe(0);
});

test("a different value with the same checksum counts as a change", () => {
  const seen = new Map<number, string>();
  let value = "";
  for (let n = 1; !seen.has(sumOfValue(utf8(value))); n++) {
    seen.set(sumOfValue(utf8(value)), value);
    value = (Math.imul(n, 0x9e3779b1) >>> 0).toString(36).padStart(7, "0");
  }
  const bench = afterSinglePuts(seen.get(sumOfValue(utf8(value)))!);
  bench.execute(transaction(set("k/0", value)));
  expect(text(bench.store.get("k/0")!.value)).toBe(value);
});

test("a failed transaction also rolls back the cached checksums of the values that it wrote", () => {
  const bench = afterSinglePuts("one");
  bench.execute(transaction(set("k/0", "two"), set("k/1", "one"), set("k/1", "two"), step("get", "absent")));
  bench.execute(setAll("one"));
  expect(bench.store.lastChange).toBe(KEYS.length);
});

test("several transactions on cached keys are applied without yielding to the event loop, up to a limit", () => {
  const bench = afterSinglePuts("one");
  let pauses = 0;
  for (let n = 100; n < 300; n++) {
    const { schema, bytes } = setAll(String(n));
    const entry = bench.append(schema, bytes);
    while (!bench.store.prepare(entry)) pauses++;
    bench.store.apply(entry);
  }
  expect(pauses).toBeGreaterThan(1);
  expect(pauses).toBeLessThan(10);
});

test("recreating a key that was deleted while locked removes it from its session's keys", () => {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS);
  for (const command of [create(ONE), acquire("k", ONE)]) bench.execute(command);
  bench.operations([del("k")]);
  expect([...bench.store.takenKeys()]).toEqual([null]);
  bench.execute(transaction(set("k", "one")));
  expect([...bench.store.takenKeys()]).toEqual([]);
});
