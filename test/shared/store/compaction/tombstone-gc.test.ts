import { expect, test, vi } from "vitest";
import { Bench, del, put } from "../support.ts";

const names = Array.from({ length: 2000 }, (_, n) => `job/${n}`);

/** Returns a store in which entry 2 has deleted the keys in `names`. None of those keys is cached. */
function afterDeletion(): Bench {
  const bench = new Bench({ dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1e6 });
  bench.operations(names.map((name) => put(name, "v")));
  bench.operations(names.map((name) => del(name)));
  bench.flush();
  for (const name of ["x", "y", "z"]) {
    bench.command(`SET ${name}=1`);
    bench.flush();
  }
  return bench;
}

const forgetAll = (bench: Bench, upTo: number): number => {
  let parts = 1;
  while (!bench.removeTombstones(upTo)) parts++;
  return parts;
};

test("tombstones are removed in steps, and a removed key is not looked up in the table afterwards", () => {
  const bench = afterDeletion();
  expect(forgetAll(bench, 1)).toBeGreaterThan(2);
  expect(bench.rows("keys", "count(*) AS rows")).toEqual([{ rows: 2003 }]);
  expect(bench.store.lastChangeOf("job/7")).toBe(2);
  expect(forgetAll(bench, 3)).toBeGreaterThan(2);
  expect(bench.rows("keys", "key")).toHaveLength(3);
  const exec = vi.spyOn(bench.storage.sql, "exec");
  for (const name of names) expect(bench.store.get(name)).toBeNull();
  expect(exec.mock.calls.length).toBeLessThan(100);
});

test("after tombstone GC, missing keys and prefixes report the GC index as their last change; live keys do not", () => {
  const bench = afterDeletion();
  forgetAll(bench, 4);
  for (const reopen of [() => undefined, () => bench.crash()]) {
    reopen();
    const { store } = bench;
    expect(["job/7", "never", "x", "z"].map((name) => store.lastChangeOf(name))).toEqual([4, 4, 3, 5]);
    expect(["job/", "never", "x", "z"].map((name) => store.lastChangeUnder(name))).toEqual([4, 4, 4, 5]);
    expect([3, 4].map((after) => store.hasChangedUnder("job/", after))).toEqual([true, false]);
  }
});

test("tombstone GC goes no further than the last flushed change", () => {
  const bench = afterDeletion();
  bench.command("GET x");
  bench.command("SET late=1");
  forgetAll(bench, 7);
  expect(bench.store.lastChangeOf("job/7")).toBe(5);
});

test("tombstone GC removes no row while a snapshot copy of the table is open", () => {
  const bench = afterDeletion();
  const copy = bench.store.copy();
  expect(bench.removeTombstones(5)).toBe(true);
  expect(bench.rows("keys", "key")).toHaveLength(2003);
  copy.end();
  forgetAll(bench, 5);
  expect(bench.rows("keys", "key")).toHaveLength(3);
});

test("tombstone GC does not scan the table until enough keys have been deleted", () => {
  const bench = new Bench({ dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1e6 });
  bench.operations(names.map((name) => put(name, "v")));
  bench.operations(names.slice(0, 20).map((name) => del(name)));
  bench.flush();
  expect(forgetAll(bench, 2)).toBe(1);
  bench.crash();
  bench.operations(names.slice(20, 40).map((name) => del(name)));
  bench.flush();
  forgetAll(bench, 3);
  expect(bench.rows("keys", "key")).toHaveLength(1960);
  expect(forgetAll(bench, 3)).toBe(1);
});

test("old change log segments are removed without further writes", () => {
  const bench = afterDeletion();
  const copy = bench.store.copy();
  for (let count = 0; count < 200; count++) {
    bench.command(`SET x=${count}`);
    bench.flush();
  }
  copy.end();
  expect(bench.rows("change_segments", "id").length).toBeGreaterThan(100);
  forgetAll(bench, 200);
  expect(bench.rows("change_segments", "id")).toHaveLength(1);
});
