import { describe, expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import type { StoredKey } from "../../../../shared/store/keys/stored-key.ts";
import type { KeySpaceLimits } from "../../../../shared/store/memory/key-cache.ts";
import { step, transaction } from "../locks/commands.ts";
import { Bench, put, text, utf8 } from "../support.ts";
import { batchesOf, countReads, hashedIds } from "./support.ts";

/** These limits keep the value cache much smaller than the data that each test writes. */
const LIMITS = { dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1e6, cachedBytes: 64 << 10 };

const valueFor = (key: string, length: number) => key.padEnd(length, ".");

function imported(
  keys: readonly string[],
  perBatch: number,
  length: number,
  limits: Partial<KeySpaceLimits> = {},
) {
  const bench = new Bench({ ...LIMITS, ...limits }).atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  for (const batch of batchesOf(keys, perBatch))
    bench.operations(batch.map((key) => put(key, valueFor(key, length))));
  bench.flush();
  // Scan once before measuring, because the first scan reads new rows twice to verify their blocks.
  expect([...bench.store.scanKeys("")]).toHaveLength(keys.length);
  return bench;
}

function logBytes({ storage }: Bench): number {
  return storage.sql.exec<{ bytes: number }>("SELECT total(length(body)) AS bytes FROM entries").one().bytes;
}

function expectRows(rows: readonly StoredKey[], keys: readonly string[], length: number): void {
  expect(rows.map(({ key }) => key).join()).toBe(keys.toSorted().join());
  expect(rows.filter(({ key, value }) => text(value) !== valueFor(key, length))).toEqual([]);
}

describe("read-ahead", () => {
  test.each([
    [4000, 500, 200],
    [4000, 2000, 10],
    [2000, 20, 400],
    [60, 6, 100_000],
  ])(
    "listing %i keys reads each log entry about once (written in unsorted batches of %i, values of %i bytes)",
    (count, perBatch, length) => {
      const keys = hashedIds(count);
      const bench = imported(keys, perBatch, length);
      const read = countReads(bench.storage.sql);
      for (const prefix of ["", "7"]) {
        read.bytes = 0;
        expectRows(
          bench.store.list(prefix),
          keys.filter((key) => key.startsWith(prefix)),
          length,
        );
        expect(read.bytes).toBeLessThan(1.6 * logBytes(bench));
      }
    },
  );

  test("after a restart, listing keys that are not yet in the key table reads each log entry about once", {
    tags: "long",
  }, () => {
    const keys = hashedIds(3000);
    const bench = imported(keys, 300, 200, { dirtyKeys: 1e6, dirtyChanges: 1e6 });
    bench.crash();
    const read = countReads(bench.storage.sql);
    expectRows(bench.store.list(""), keys, 200);
    expect(read.bytes).toBeLessThan(1.2 * logBytes(bench));
  });

  test("listing keys that were written by transactions reads each log entry about once", () => {
    const keys = hashedIds(1280);
    const bench = imported([], 1, 0);
    for (const batch of batchesOf(keys, 128)) {
      bench.execute(
        transaction(...batch.map((key) => step("set", key, { value: utf8(valueFor(key, 500)) }))),
      );
    }
    bench.flush();
    const read = countReads(bench.storage.sql);
    expectRows(bench.store.list(""), keys, 500);
    expect(read.bytes).toBeLessThan(1.2 * logBytes(bench));
  });

  test("listing keys imported in sorted order reads each log entry about once, even if other reads evict the cache", {
    tags: "long",
  }, () => {
    const keys = hashedIds(6000).toSorted();
    const bench = imported(keys, 1500, 600);
    const read = countReads(bench.storage.sql);
    const rows: StoredKey[] = [];
    for (const row of bench.store.scan("")) {
      rows.push(row);
      if (rows.length % 60 > 0) continue;
      const { bytes } = read;
      for (const away of [1500, 3000]) bench.store.get(keys[(rows.length + away) % keys.length]!);
      read.bytes = bytes;
    }
    expectRows(rows, keys, 600);
    expect(read.bytes).toBeLessThan(2 * logBytes(bench));
  });

  test.each([
    ["get-tree", () => [step("get-tree", "7"), step("get-tree", "8")]],
    [
      "many gets",
      () =>
        hashedIds(3000)
          .toSorted()
          .slice(0, 128)
          .map((key) => step("get", key)),
    ],
  ])("a transaction reads each log entry that holds its values about once: %s", (_what, steps) => {
    const bench = imported(hashedIds(3000), 300, 200);
    const read = countReads(bench.storage.sql);
    const { rows } = [...bench.store.readTransaction(steps())].at(-1)!;
    expect(rows.length).toBeGreaterThan(100);
    expectRows(
      rows,
      rows.map(({ key }) => key),
      200,
    );
    expect(read.bytes).toBeLessThanOrEqual(logBytes(bench));
  });
});

describe("the memory for reading ahead", () => {
  const keys = hashedIds(4000);

  test("a list too large for the read-ahead buffer reads the log entries once for each refill of the buffer", () => {
    const bench = imported(keys, 400, 200, { readAheadBytes: 900_000 });
    const read = countReads(bench.storage.sql);
    expectRows(bench.store.list(""), keys, 200);
    expect(read.bytes / logBytes(bench)).toBeGreaterThan(2.5);
    expect(read.bytes / logBytes(bench)).toBeLessThan(4.5);
  });

  test("all lists share the read-ahead memory, and an abandoned list releases its share", () => {
    const bench = imported(keys, 400, 200, { readAheadBytes: 1_500_000 });
    const read = countReads(bench.storage.sql);
    const begin = () => {
      const scan = bench.store.scan("");
      read.keyRows = 0;
      scan.next();
      scan.next();
      return { scan, rowsAhead: read.keyRows };
    };
    const begun = [begin(), begin(), begin()];
    expect(begun[0]!.rowsAhead).toBeGreaterThan(1500);
    expect(begun[2]!.rowsAhead).toBeLessThan(600);
    for (const { scan } of begun) scan.return();
    expect(begin().rowsAhead).toBe(begun[0]!.rowsAhead);
  });

  test("listing keys that were imported in sorted order does not prefetch far ahead", () => {
    const bench = imported(keys.toSorted(), 400, 200);
    const read = countReads(bench.storage.sql);
    const scan = bench.store.scan("");
    for (let taken = 0; taken < 1000; taken++) scan.next();
    expect(read.keyRows).toBeLessThan(1400);
  });
});

test("a list yields to other work between large entries", () => {
  const bench = imported(hashedIds(3000), 500, 1000);
  const read = countReads(bench.storage.sql);
  for (const _ of bench.store.openList("").rows(null)) {
    expect(read.bytes).toBeLessThan(600_000);
    read.bytes = 0;
  }
});

test("compaction keeps the values that an open list has not read yet", () => {
  const keys = hashedIds(2000);
  const bench = imported(keys, 200, 200);
  const rows = bench.store.openList("").rows(null);
  const seen: (StoredKey | null)[] = [];
  // After 11 iterations the list has read all pages of keys, but few of the log entries with the values.
  for (let steps = 0; steps < 11; steps++) seen.push(rows.next().value ?? null);
  for (const batch of batchesOf(keys, 200)) bench.operations(batch.map((key) => put(key, "later")));
  for (let steps = 0; steps < 30; steps++) bench.compact();
  expectRows(
    [...seen, ...rows].filter((row) => row !== null),
    keys,
    200,
  );
});
