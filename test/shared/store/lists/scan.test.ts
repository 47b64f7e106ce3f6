import * as fc from "fast-check";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { OpenScan, OpenScans } from "../../../../shared/store/lists/open-scans.ts";
import { KeyRecord } from "../../../../shared/store/memory/key-record.ts";
import { Bench, del, put, text, utf8 } from "../support.ts";

let bench: Bench;
beforeEach(() => {
  bench = new Bench();
});

const name = (i: number) => `k${String(i).padStart(4, "0")}`;
const fill = (count: number) => {
  for (let i = 0; i < count; i++) bench.command(`SET ${name(i)}=${i}`);
};

describe("the point-in-time view of a scan", () => {
  test.each([
    ["in memory", () => undefined],
    ["in the tables", () => bench.flush()],
  ])("a multi-page scan of keys %s is unaffected by later puts and deletes", (_where, settle) => {
    fill(1000);
    settle();
    const scan = bench.store.scan("k");
    const expected = bench.store.list("k");
    const seen = [];
    let step = 0;
    for (const row of scan) {
      seen.push(row);
      // Change, delete, recreate and add keys, both before and after the scan's position.
      const at = (step++ * 37) % 1000;
      bench.operations([put(name(at), "later"), del(name((at + 1) % 1000)), put(`${name(at)}+`, "new")]);
      if (step % 10 === 0) bench.flush();
    }
    expect(seen).toEqual(expected);
  });

  test("a keys-only scan is unaffected by later changes", () => {
    fill(600);
    const scan = bench.store.scanKeys("k");
    bench.operations([del("", { recurse: true }), put("k", "new")]);
    expect([...scan]).toEqual(Array.from({ length: 600 }, (_, i) => name(i)));
  });

  test("a scan shows a key's original value although the key was deleted and recreated many times", () => {
    bench.command("SET x=then");
    bench.flush();
    const scan = bench.store.scan("");
    for (let i = 0; i < 20; i++) {
      bench.operations([i % 2 === 0 ? del("x") : put("x", `later ${i}`)]);
      if (i % 3 === 0) bench.flush();
    }
    expect([...scan].map(({ key, value, modifyRevision }) => [key, text(value), modifyRevision])).toEqual([
      ["x", "then", 1],
    ]);
  });

  test("a scan omits a key that was deleted before it began and recreated later", () => {
    fill(3);
    bench.operations([del(name(1))]);
    bench.flush();
    const scan = bench.store.scanKeys("");
    bench.operations([put(name(1), "back")]);
    bench.flush();
    expect([...scan]).toEqual([name(0), name(2)]);
  });

  test("a scan skips a long run of deleted keys", () => {
    fill(1200);
    bench.flush();
    const gone = Array.from({ length: 1198 }, (_, i) => del(name(i + 1)));
    bench.operations(gone);
    bench.flush();
    expect([...bench.store.scanKeys("k")]).toEqual([name(0), name(1199)]);
  });
});

test("an abandoned scan does not affect the next one", () => {
  fill(600);
  for (const key of bench.store.scanKeys("")) if (key === name(300)) break;
  expect([...bench.store.scanKeys(name(599))]).toEqual([name(599)]);
});

test.each(["\ud800", "k".repeat(513)])("a scan of the invalid prefix %j throws", (prefix) => {
  expect(() => [...bench.store.scan(prefix)]).toThrow();
  expect(() => bench.store.hasChangedUnder(prefix, 0)).toThrow();
});

test("`hasChangedUnder` agrees with lastChangeUnder for recent and old indexes, flushed or not", async () => {
  const key = fc.constantFrom("a", "a/1", "a/2", "b", "b/1", "");
  const action = fc.oneof(
    fc.record({ type: fc.constant("put" as const), key: fc.constantFrom("a", "a/1", "a/2", "b", "b/1") }),
    fc.record({ type: fc.constant("delete" as const), key: fc.constantFrom("a", "a/1", "b/1") }),
    fc.record({ type: fc.constant("flush" as const) }),
    // Jumps far ahead, beyond the range in which `hasChangedUnder` searches recent changes.
    fc.record({ type: fc.constant("far" as const) }),
  );
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 20 }), key, fc.nat(40), (actions, prefix, back) => {
      const own = new Bench();
      for (const act of actions) {
        if (act.type === "put") own.operations([put(act.key, "v")]);
        else if (act.type === "delete") own.operations([del(act.key)]);
        else if (act.type === "flush") own.flush();
        else {
          own.last += 1500;
          own.operations([put("z", "v")]);
          own.flush();
        }
      }
      for (const after of [0, own.store.lastChangeUnder(prefix) - 1, own.last - back, own.last]) {
        if (after < 0) continue;
        expect(own.store.hasChangedUnder(prefix, after)).toBe(own.store.lastChangeUnder(prefix) > after);
      }
    }),
    { numRuns: 60 },
  );
});

test("each open list shows the keys as of its start, under random changes", { tags: "long" }, async () => {
  const key = fc.constantFrom("a", "a/1", "a/2", "a/3", "b", "b/1");
  const action = fc.oneof(
    { weight: 6, arbitrary: fc.tuple(fc.constant("put" as const), key) },
    { weight: 3, arbitrary: fc.tuple(fc.constant("delete" as const), key) },
    { weight: 1, arbitrary: fc.tuple(fc.constant("recurse" as const), fc.constantFrom("", "a", "b")) },
    { weight: 3, arbitrary: fc.tuple(fc.constant("flush" as const), key) },
    { weight: 2, arbitrary: fc.tuple(fc.constant("open" as const), fc.constantFrom("", "a", "a/", "b")) },
    { weight: 4, arbitrary: fc.tuple(fc.constant("read" as const), key) },
  );
  const few = fc.record({
    dirtyKeys: fc.integer({ min: 1, max: 4 }),
    dirtyChanges: fc.integer({ min: 1, max: 6 }),
    keysPerFlush: fc.integer({ min: 1, max: 3 }),
    deletedKeys: fc.constantFrom(0, 1, 1000),
  });
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), few, (actions, limits) => {
      const own = new Bench(limits);
      const lists: { readonly scan: Iterator<unknown>; readonly left: unknown[] }[] = [];
      for (const [type, name] of actions) {
        if (type === "put") own.operations([put(name, `${own.last}`)]);
        else if (type === "delete") own.operations([del(name)]);
        else if (type === "recurse") own.operations([del(name, { recurse: true })]);
        else if (type === "flush") own.flush();
        else if (type === "open") lists.push({ scan: own.store.scan(name), left: own.store.list(name) });
        else for (const { scan, left } of lists) expect(scan.next().value).toEqual(left.shift());
      }
      for (const { scan, left } of lists) expect([...{ [Symbol.iterator]: () => scan }]).toEqual(left);
    }),
    { numRuns: 500 },
  );
});

test("an open list does no extra work when keys are added, or when keys that it has already returned change", () => {
  fill(1000);
  bench.flush();
  const statements = vi.spyOn(bench.storage.sql, "exec");
  const scan = bench.store.scan("");
  scan.next();
  for (let round = 0; round < 40; round++) {
    bench.operations([put(name(1), `${round}`), put(name(900), `${round}`), put(`later ${round}`, "")]);
    bench.flush();
  }
  statements.mockClear();
  expect([...scan].map(({ value }) => text(value))).toEqual(
    Array.from({ length: 999 }, (_, i) => `${i + 1}`),
  );
  // The scan never queries the change log, however many changes there were.
  expect(statements.mock.calls.filter(([query]) => query.includes("change_segments"))).toEqual([]);
});

test("too many concurrent changes under a list's prefix abort that list, but no other", () => {
  const scans = new OpenScans(3);
  const open = (prefix: string) => {
    const scan = new OpenScan(prefix, 10, utf8(prefix));
    scans.add(scan);
    return scan;
  };
  const [slow, other] = [open("a"), open("b")];
  for (const key of ["a1", "b1", "a2", "a2", "a3"]) {
    const record = KeyRecord.named(key);
    record.revision = record.version = 1;
    scans.keep(record);
  }
  expect([slow.isAborted, other.isAborted]).toEqual([true, false]);
  expect(other.before.size).toBe(1);
  for (const scan of [slow, other]) scans.remove(scan);
  expect(scans.isEmpty).toBe(true);
});

test("repeated rolled-back changes of one key do not abort a list", () => {
  const scans = new OpenScans(3);
  const scan = new OpenScan("", 10, utf8(""));
  scans.add(scan);
  const record = KeyRecord.named("a");
  record.revision = record.version = 1;
  for (let entry = 0; entry < 5; entry++) scans.keep(record);
  expect(scan.isAborted).toBe(false);
});

test("`hasChangedUnder` needs few queries, also with many unrelated rows and old changes", () => {
  const keys = Array.from({ length: 1000 }, (_, i) => put(`k${i}`, "v"));
  bench.operations([put("quiet", "v")]); // 1
  for (let i = 0; i < 30; i++) bench.operations(keys);
  bench.operations([put("late", "v")]); // 32
  bench.flush();
  const statements = vi.spyOn(bench.storage.sql, "exec");
  expect(bench.store.hasChangedUnder("quiet", 1)).toBe(false);
  expect(bench.store.hasChangedUnder("late", 1)).toBe(true);
  expect(bench.store.hasChangedUnder("k", 1)).toBe(true);
  expect(bench.store.hasChangedUnder("k", 31)).toBe(false);
  expect(statements.mock.calls.length).toBeLessThan(20);
});

test("a scan skips the keys of a deleted prefix without reading their rows", () => {
  fill(2000);
  bench.flush();
  bench.operations([del("", { recurse: true }), put("z", "v")]);
  bench.flush();
  expect([...bench.store.scanKeys("")]).toEqual(["z"]);
  const statements = vi.spyOn(bench.storage.sql, "exec");
  expect([...bench.store.scanKeys("")]).toEqual(["z"]);
  expect(statements.mock.calls.length).toBeLessThan(8);
});

test("a list that is aborted by too many changes does not stop the node", { tags: "long" }, () => {
  const failures: unknown[] = [];
  bench.store.open(bench.storage, 0, (error) => failures.push(error));
  const puts = Array.from({ length: 1001 }, (_, n) => put(`k${n}`, "v"));
  bench.operations(puts);
  bench.flush();
  const [first] = Array.from({ length: 300 }, () => bench.store.scanKeys(""));
  bench.operations(puts);
  expect(() => [...first!]).toThrow(expect.objectContaining({ code: "list-overtaken" }));
  expect(failures).toEqual([]);
});
