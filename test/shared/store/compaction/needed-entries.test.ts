import { expect, test } from "vitest";
import { Bench, del, put, text } from "../support.ts";

/**
 * Tests that compaction keeps the log entries that open lists still need. No value is read before compaction, so no value is
 * cached.
 */

const KEYS = Array.from({ length: 20 }, (_, n) => `k${String(n).padStart(2, "0")}`);

/** Creates a store with `KEYS`. With `isWritten`, their initial values are in the key table before the list begins. */
function benchWithKeys(isWritten: boolean): Bench {
  const bench = new Bench(isWritten ? undefined : { dirtyKeys: 1e6, dirtyChanges: 1e6, deletedKeys: 5 });
  for (const key of KEYS) bench.operations([put(key, `first ${key}`)]);
  bench.flush();
  return bench;
}

function shorten(bench: Bench): void {
  const entries = () => bench.storage.sql.exec<{ n: number }>("SELECT count(*) AS n FROM entries").one().n;
  const before = entries();
  for (let step = 0; step < 20 && entries() === before; step++) bench.compact();
  expect(entries()).toBeLessThan(before);
}

const changes: [string, (bench: Bench) => void][] = [
  ["changed", (bench) => KEYS.forEach((key) => void bench.operations([put(key, "second")]))],
  ["deleted", (bench) => KEYS.forEach((key) => void bench.operations([del(key)]))],
  ["deleted by their prefix", (bench) => void bench.operations([del("k", { recurse: true })])],
];

test.each(
  changes.flatMap(([what, change]) => [true, false].map((isWritten) => ({ what, change, isWritten }))),
)(
  "after compaction, an open scan still returns keys that were $what meanwhile (key table written: $isWritten)",
  ({ change, isWritten }) => {
    const bench = benchWithKeys(isWritten);
    const [begun, unread] = [bench.store.scan(""), bench.store.scan("")];
    // The scan reads eight values at a time, so it still needs the log for the remaining values.
    const first = begun.next().value;
    // Overwrite a key, to create an entry that compaction may remove.
    bench.operations([put("other", "1")]);
    bench.operations([put("other", "2")]);
    change(bench);
    bench.flush();
    shorten(bench);
    const expected = KEYS.map((key) => `first ${key}`);
    expect([first!, ...begun].map(({ value }) => text(value))).toEqual(expected);
    expect([...unread].map(({ value }) => text(value))).toEqual(expected);
    // No list needs the initial values any more, so compaction may remove them.
    bench.flush();
    shorten(bench);
  },
);
