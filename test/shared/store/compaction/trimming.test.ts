import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import {
  CLUSTER_VERSION_WITH_LOCKS,
  CLUSTER_VERSION_WITH_TRIMMING,
} from "../../../../shared/raft/cluster-version.ts";
import { Bench, del, put, text } from "../support.ts";

const BYTES = "SELECT total(length(body)) AS bytes FROM entries";
const bytesOf = (bench: Bench) => bench.storage.sql.exec<{ bytes: number }>(BYTES).one().bytes;
const contentOf = (bench: Bench) => bench.store.list("").map(({ key, value }) => [key, text(value)]);

function compact(bench: Bench): void {
  for (let step = 0; step < 30; step++) bench.compact();
}

function benchWithBatch(level: number): Bench {
  const bench = new Bench().atClusterVersion(level);
  bench.operations([
    put("large", "v".repeat(100_000)),
    put("a", "1"),
    put("b", "2".repeat(2000)),
    put("empty", ""),
  ]);
  bench.operations([del("large")]);
  compact(bench);
  return bench;
}

test("compaction shrinks a batch's log entry to its live values, and again after more of them are deleted", () => {
  const bench = benchWithBatch(CLUSTER_VERSION_WITH_TRIMMING);
  expect(bytesOf(bench)).toBeLessThan(2100);
  bench.operations([del("b")]);
  compact(bench);
  expect(bytesOf(bench)).toBeLessThan(100);
  bench.crash();
  expect(contentOf(bench)).toEqual([
    ["a", "1"],
    ["empty", ""],
  ]);
});

test("compaction does not shrink a log entry while a member of an older release may still need it", () => {
  expect(bytesOf(benchWithBatch(CLUSTER_VERSION_WITH_LOCKS))).toBeGreaterThan(100_000);
});

test.for([
  { batches: 2, scans: 1 },
  { batches: 18, scans: 2 },
])(
  "trimming $batches batches of 999 live values reads the key table $scans times",
  { tags: "long" },
  ({ batches, scans }) => {
    const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    for (let batch = 0; batch < batches; batch++) {
      const small = Array.from({ length: 999 }, (_, at) => put(`${batch}/${at}`, String(at)));
      bench.operations([put("large", "v".repeat(500_000)), ...small]);
    }
    bench.operations([del("large")]);
    const expected = contentOf(bench);
    bench.flush();

    const exec = vi.spyOn(bench.storage.sql, "exec");
    const search = bench.store.neededEntries(bench.durable);
    while (!search.next().done);
    const firstPages = exec.mock.calls.filter(
      ([query, from]) => query.includes("FROM keys") && (from as Uint8Array).length === 0,
    );
    expect(firstPages).toHaveLength(scans);

    for (let step = 0; step < 100; step++) bench.compact();
    expect(bytesOf(bench)).toBeLessThan(batches * 20_000);
    bench.crash();
    expect(contentOf(bench)).toEqual(expected);
  },
);

/** A store with `count` small values, in entries that are mostly obsolete. */
function benchWithSparseEntries(count: number): Bench {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  for (let first = 0; first < count; first += 999) {
    const length = Math.min(999, count - first);
    const small = Array.from({ length }, (_, at) => put(String(100_000 + first + at), String(at)));
    bench.operations([put("large", "v".repeat(200_000)), ...small]);
  }
  bench.operations([del("large")]);
  return bench;
}

test.for([16_384, 16_386])(
  "trimming keeps all of %i values, around the limit of the first pass",
  { tags: "long" },
  (count) => {
    const bench = benchWithSparseEntries(count);
    const expected = contentOf(bench);
    for (let step = 0; step < 100 && bytesOf(bench) > 400_000; step++) bench.compact();
    expect(bytesOf(bench)).toBeLessThan(200_000);
    bench.crash();
    expect(contentOf(bench)).toEqual(expected);
  },
);

test("the second pass keeps the values of an open list, although their keys are deleted during the search", {
  tags: "long",
}, () => {
  const bench = benchWithSparseEntries(17_000);
  const expected = contentOf(bench);
  bench.crash();
  const rows = bench.store.scan("");
  for (let step = 0; step < 100 && bytesOf(bench) > 400_000; step++) {
    bench.compact();
    bench.operations([del(String(116_999 - step))]);
    bench.flush();
  }
  expect(bytesOf(bench)).toBeLessThan(400_000);
  expect([...rows].map((row) => [row.key, text(row.value)])).toEqual(expected);
});

test("trimming log entries loses no value under random writes, flushes and crashes, even for an open list", {
  tags: "long",
}, async () => {
  const key = fc.constantFrom("a/1", "a/2", "a/3", "b/1", "b/2", "c");
  const operation = fc.oneof(
    {
      weight: 5,
      arbitrary: fc.tuple(key, fc.string({ maxLength: 200, size: "max" })).map(([k, v]) => put(k, v)),
    },
    key.map((one) => del(one)),
    fc.constant(del("a/", { recurse: true })),
  );
  const step = fc.oneof(
    fc.array(operation, { minLength: 1, maxLength: 6 }),
    { weight: 3, arbitrary: fc.constant("compact" as const) },
    fc.constantFrom("flush" as const, "crash" as const, "list" as const),
  );
  const steps = fc.array(step, { minLength: 40, maxLength: 120 });
  const property = fc.property(steps, fc.constantFrom(1, 4, 1000), (all, dirtyKeys) => {
    const bench = new Bench({ dirtyKeys, keysPerFlush: 2, deletedKeys: 1, trimmedBytes: 0 });
    bench.atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    const whole = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    let readList = () => {};
    for (const one of all) {
      if (one === "compact") bench.compact();
      else if (one === "flush") bench.flush();
      else if (one === "crash") {
        readList();
        readList = () => {};
        bench.crash();
      } else if (one === "list") {
        readList();
        const [rows, expected] = [bench.store.scan(""), contentOf(whole)];
        readList = () => expect([...rows].map((row) => [row.key, text(row.value)])).toEqual(expected);
      } else expect(bench.operations(one)).toEqual(whole.operations(one));
    }
    readList();
    // Restart to empty the value cache, so that the values are read from the trimmed entries.
    bench.crash();
    expect(contentOf(bench)).toEqual(contentOf(whole));
  });
  await fc.assert(property, { numRuns: 60 });
});
