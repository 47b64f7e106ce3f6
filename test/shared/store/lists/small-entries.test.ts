import { expect, test } from "vitest";
import { READ_BYTES_PER_STEP } from "../../../../shared/http/pacer.ts";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { Bench, put, text } from "../support.ts";
import { countReads, hashedIds } from "./support.ts";

const KEYS = hashedIds(640);
const valueFor = (key: string): string => `\0${key}\0é`.padEnd(100, ".");
const EXPECTED = KEYS.toSorted().map((key) => [key, valueFor(key)]);

/** Returns a store in which each key was written by an entry of its own, and no value is cached. */
function afterSinglePuts(cachedBytes: number, padding = "", paddedEvery = 2): Bench {
  const bench = new Bench({ cachedBytes }).atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  for (const [at, key] of KEYS.entries())
    bench.operations([
      put(`k/${key}`, valueFor(key)),
      ...(padding !== "" && at % paddedEvery === 0 ? [put("other", padding)] : []),
    ]);
  bench.flush();
  return bench;
}

const listed = ({ store }: Bench): string[][] =>
  store.list("k/").map(({ key, value }) => [key.slice(2), text(value)!]);

test("a list reads many small entries with one statement", () => {
  const bench = afterSinglePuts(1 << 20);
  const read = countReads(bench.storage.sql);
  expect(listed(bench)).toEqual(EXPECTED);
  expect(read.statements).toBeLessThan(KEYS.length / 32);
});

test("a list yields to other work between entries that are much larger than the values at their start", () => {
  const bench = afterSinglePuts(1 << 20, "x".repeat(20_000));
  const read = countReads(bench.storage.sql);
  const rows: string[][] = [];
  for (const row of bench.store.openList("k/").rows(null, true)) {
    if (row !== null) rows.push([row.key.slice(2), text(row.value)!]);
    expect(read.bytes).toBeLessThan(200_000);
    read.bytes = 0;
  }
  expect(rows).toEqual(EXPECTED);
});

test("a list that fills most of the value cache does not evict its own entries", () => {
  const bench = afterSinglePuts(300_000);
  listed(bench);
  const read = countReads(bench.storage.sql);
  for (let round = 0; round < 3; round++) expect(listed(bench)).toEqual(EXPECTED);
  expect(read.bytes).toBe(0);
});

test("each value of `list` has a buffer of its own", () => {
  const { store } = afterSinglePuts(1 << 20);
  expect(store.list("k/").filter(({ value }) => value.buffer.byteLength > value.length)).toEqual([]);
});

test.each([
  "UPDATE entries SET body = zeroblob(length(body))",
  "UPDATE entries SET body = CAST(body AS TEXT)",
  "UPDATE entries SET body = x''",
  "UPDATE entries SET time = time + 1",
  "UPDATE entries SET term = x'01'",
  "UPDATE entries SET origin_node = 'other'",
  "DELETE FROM entries",
])("a list names a damaged entry among many small ones: %s", (damage) => {
  const bench = afterSinglePuts(1 << 20);
  bench.storage.sql.exec(`${damage} WHERE idx = 300`);
  expect(() => listed(bench)).toThrow(/damaged: table entries, idx=300: /);
});

test("looking up entries that prove too large to be read together counts as work, so that the list pauses in time", () => {
  const { store, storage } = afterSinglePuts(1 << 20, "x".repeat(3000), 1);
  const read = countReads(storage.sql);
  const before = store.readBytes();
  store.list("k/");
  // Each entry is looked up twice: among the small ones, and then to read it.
  expect(store.readBytes() - before - read.bytes).toBeGreaterThan(2 * KEYS.length * READ_BYTES_PER_STEP);
});
