import { describe, expect, test, vi } from "vitest";
import { Random } from "../../../../sim/random.ts";
import { Bench, del, put, text } from "../support.ts";
import { filled, keyOf } from "./filled-store.ts";
import { measure } from "./measure.ts";

/** The statements that `work` runs, and that contain `part`. */
function statementsOf({ storage }: Bench, part: string, work: () => unknown): unknown[][] {
  const exec = vi.spyOn(storage.sql, "exec");
  work();
  const found = exec.mock.calls.filter(([query]) => query.includes(part));
  exec.mockRestore();
  return found;
}

describe("a store that has dropped its caches", () => {
  test.for([
    ["in the change log", {}],
    ["in the table", { dirtyKeys: 1 }],
  ] as const)(
    "after `dropCaches`, a store uses only a few bytes of memory per key %s, even after a list",
    { tags: "long" },
    ([, limits]) => {
      const freed = measure("bytesFreedByClosing", limits);
      // Use the median of many stores, because a collection may also free unused code.
      const median = freed.toSorted((a, b) => a - b)[7];
      const samples = `bytes freed by each store: ${freed.join(", ")}`;
      expect(median, samples).toBeGreaterThan(8000);
      expect(median, samples).toBeLessThan(150_000);
    },
  );

  test("after `dropCaches`, a store reads one change log segment for an evicted key, and none for unrelated keys", {
    tags: "long",
  }, () => {
    const bench = filled(3000);
    const { store } = bench;
    const segmentsOf = (work: () => unknown) => {
      store.dropCaches();
      return statementsOf(bench, "change_segments", work).length;
    };
    expect(segmentsOf(() => expect(text(store.get(keyOf(7))!.value)).toBe("7"))).toBe(1);
    // Allow false positives: one key in a few hundred has the same fingerprint as another key.
    expect(segmentsOf(() => ["a", "b", "c", "d"].map((key) => store.get(key)))).toBeLessThan(3);
    expect(segmentsOf(() => store.list("settings/"))).toBe(0);
    expect(segmentsOf(() => expect(store.list("users/")).toHaveLength(3000))).toBeLessThan(50);
    expect(store.hasChangedUnder("users/", bench.last - 1)).toBe(true);
  });

  test("a store still finds its keys after `dropCaches` has shrunk its key filter", { tags: "long" }, () => {
    const bench = filled(20_000, { dirtyKeys: 1, keysPerFlush: 1e6 });
    bench.flush();
    bench.store.dropCaches();
    for (let number = 0; number < 20_000; number += 97) expect(bench.store.get(keyOf(number))).not.toBeNull();
  });

  test("dropping caches while the key table is half written does not resurrect a key of a deleted prefix", () => {
    const bench = new Bench({ dirtyKeys: 1, keysPerFlush: 2, deletedKeys: 1, quiescedRecords: 0 });
    bench.operations(["a/1", "a/2", "b", "c"].map((key) => put(key, "old")));
    bench.operations([del("a/", { recurse: true })]);
    // The refused put applies the range tombstone to the record, which the change log does not show.
    bench.operations([put("a/2", "new", { cas: 1 })]);
    bench.flush();
    bench.store.dropCaches();
    for (let flush = 0; flush < 4; flush++) bench.flush();
    expect(bench.rows("prefix_deletions")).toEqual([]);
    expect(bench.store.get("a/2")).toBeNull();
  });

  test.for([
    ["overwritten", put("a", "new"), ["a=new", "z=old"]],
    ["deleted", del("a"), ["z=old"]],
  ] as const)(
    "dropping caches twice during one write-back round does not bring back a key's %s value",
    ([, change, expected]) => {
      const bench = new Bench({ dirtyKeys: 5, keysPerFlush: 1, quiescedRecords: 0 });
      const listed = () =>
        bench.store.list("").flatMap(({ key, value }) => (key[0] === "m" ? [] : `${key}=${text(value)}`));
      // The old value of `a` shares a segment with `z`, which the round writes last.
      bench.operations(["a", "z"].map((key) => put(key, "old")));
      bench.flush();
      bench.operations([change]);
      bench.flush();
      bench.operations(["m1", "m2", "m3"].map((key) => put(key, "old")));
      for (let flush = 0; flush < 6; flush++) {
        bench.flush();
        bench.store.dropCaches();
        expect(listed()).toEqual(expected);
      }
    },
  );

  test.for([1, 2, 3])(
    "a store that drops its caches writes the same rows as one that keeps them (seed %d)",
    { tags: "long" },
    (seed) => {
      const limits = { dirtySegments: 6, keysPerFlush: 150, changesPerFlush: 300, deletedKeys: 20 };
      const [kept, dropped] = [filled(1000, limits), filled(1000, limits)];
      const random = new Random(seed, "keys");
      const written = new Map([kept, dropped].map((bench) => [bench, 0]));
      for (let step = 0; step < 60; step++) {
        const operations = Array.from({ length: 40 }, () => {
          const key = keyOf(Math.floor(random.between(0, 1500)));
          if (random.chance(0.005)) return del(key.slice(0, 7), { recurse: true });
          return random.chance(0.2) ? del(key) : put(key, `${step}`);
        });
        const flushes = random.chance(0.4);
        for (const bench of [kept, dropped]) {
          bench.operations(operations);
          const inserts = flushes ? statementsOf(bench, "INTO keys\n", () => bench.flush()) : [];
          written.set(bench, written.get(bench)! + inserts.flat().length);
        }
        dropped.store.dropCaches();
        if (step % 10 === 0) expect(dropped.store.list("")).toEqual(kept.store.list(""));
      }
      expect(written.get(dropped)).toBeLessThanOrEqual(1.05 * written.get(kept)!);
      dropped.flush();
      dropped.crash();
      expect(dropped.store.list("")).toEqual(kept.store.list(""));
    },
  );
});
