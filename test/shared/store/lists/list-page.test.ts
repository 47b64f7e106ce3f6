import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import type { StoredKey } from "../../../../shared/store/keys/stored-key.ts";
import type { PageRequest, PageRows } from "../../../../shared/store/lists/list-page.ts";
import { Bench, del, put, text } from "../support.ts";
import { batchesOf, countReads, hashedIds } from "./support.ts";

const name = (at: number) => `k/${String(at).padStart(5, "0")}`;
const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

function pageOf(items: Iterable<StoredKey | boolean | null>) {
  const all = [...items];
  const rows = all.filter((item) => typeof item === "object" && item !== null);
  return { rows: rows.map(({ key, value }) => [key, text(value)]), hasMore: all.at(-1) };
}

function open({ store }: Bench, prefix: string, request: Partial<PageRequest>): PageRows {
  return store.readListPage(prefix, { size: 10, after: null, isReverse: false, ...request });
}

function expected(model: Map<string, string>, prefix: string, { size, after, isReverse }: PageRequest) {
  const sign = isReverse ? -1 : 1;
  const rows = [...model]
    .filter(([key]) => key.startsWith(prefix) && (after === null || sign * byBytes(key, after) > 0))
    .sort(([a], [b]) => sign * byBytes(a, b));
  return { rows: rows.slice(0, size), hasMore: rows.length > size };
}

test("a page equals the model's, wherever the changes are, and whatever happens while it is read", {
  tags: "long",
}, async () => {
  const folder = fc.constantFrom("a", "a/", "a/\0", "a/\uffff", "a/😀", "a0", "b/");
  const prefix = fc.oneof(folder, fc.constant(""));
  const key = fc.tuple(folder, fc.nat(200)).map((parts) => parts.join(""));
  const run = { folder, from: fc.nat(100), count: fc.oneof(fc.nat(3), fc.nat(150)) };
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ type: fc.constantFrom("put", "put", "delete"), ...run }) },
    fc.record({ type: fc.constant("delete-prefix"), folder: fc.oneof(folder, key) }),
    { weight: 3, arbitrary: fc.record({ type: fc.constantFrom("flush", "flush", "quiet") }) },
    {
      weight: 4,
      arbitrary: fc.record({
        type: fc.constant("page"),
        prefix,
        size: fc.oneof(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: 400 })),
        after: fc.oneof(fc.constant(null), key, prefix, fc.constantFrom("z", `a/${"5".repeat(600)}`)),
        isReverse: fc.boolean(),
        stepsAtOnce: fc.integer({ min: 1, max: 6 }),
      }),
    },
  );
  const limits = fc.record({
    dirtyKeys: fc.constantFrom(1, 100, 10_000),
    keysPerFlush: fc.constantFrom(20, 10_000),
    deletedKeys: fc.constant(2),
    quiescedRecords: fc.constant(0),
  });
  const property = fc.property(limits, fc.array(step, { minLength: 20, maxLength: 40 }), (given, steps) => {
    const bench = new Bench(given).atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    const model = new Map<string, string>();
    const checks: (() => void)[] = [];
    for (const [at, one] of steps.entries()) {
      if (one.type === "page") {
        const wanted = expected(model, one.prefix, one);
        const rows = open(bench, one.prefix, one);
        const begun = Array.from({ length: one.stepsAtOnce }, () => rows.next().value).filter(
          (item) => item !== undefined,
        );
        expect(pageOf(open(bench, one.prefix, one))).toEqual(wanted);
        checks.push(() => expect(pageOf([...begun, ...rows])).toEqual(wanted));
      } else if (one.type === "delete-prefix") {
        bench.operations([del(one.folder, { recurse: true })]);
        for (const known of model.keys()) if (known.startsWith(one.folder)) model.delete(known);
      } else if ("count" in one) {
        const keys = Array.from({ length: one.count + 1 }, (_, more) => one.folder + (one.from + more));
        bench.operations(keys.map((each) => (one.type === "put" ? put(each, `${at}`) : del(each))));
        for (const each of keys) one.type === "put" ? model.set(each, `${at}`) : model.delete(each);
      } else {
        if (one.type === "quiet") for (const check of checks.splice(0)) check();
        bench.flush();
        if (one.type === "quiet") bench.store.dropCaches();
      }
    }
    for (const check of checks) check();
  });
  await fc.assert(property, { numRuns: 100 });
});

test.for([false, true])(
  "a small page reads few rows, also past deleted keys; reverse: %s",
  { tags: "long" },
  (isReverse) => {
    const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    const keys = ["a/", "k/", "z/"].flatMap((folder) => hashedIds(4000).map((id) => folder + id));
    for (const batch of batchesOf(keys, 4000)) bench.operations(batch.map((key) => put(key, "v")));
    bench.flush();
    bench.operations(["a/", "z/"].map((key) => del(key, { recurse: true })));
    const read = countReads(bench.storage.sql);
    for (const prefix of ["k/", ""]) expect(pageOf(open(bench, prefix, { isReverse })).rows).toHaveLength(10);
    expect(read.keyRows).toBeLessThan(1000);
  },
);

test("pages of dirty keys that the cache has sorted by UTF-16 are in byte order", () => {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  const keys = ["a", "b", "b😀", "b\uffff", "c", "😀", "\uffff"].flatMap((head) =>
    [1, 2, 3].map((at) => head + at),
  );
  bench.operations(keys.map((key) => put(key, "v")));
  const model = new Map(keys.map((key) => [key, "v"]));
  for (const after of [...keys, null]) {
    for (const isReverse of [false, true]) {
      const request = { size: 1, after, isReverse };
      expect(pageOf(open(bench, "", request))).toEqual(expected(model, "", request));
    }
  }
});

test.for([false, true])("a small page copies few unwritten keys; reverse: %s", (isReverse) => {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  bench.operations(Array.from({ length: 4000 }, (_, at) => put(name(at), "v")));
  const before = bench.store.readBytes();
  expect(pageOf(open(bench, "k/", { isReverse })).rows[0]).toEqual([name(isReverse ? 3999 : 0), "v"]);
  expect(bench.store.readBytes() - before).toBeLessThan(200 * 4096);
});
