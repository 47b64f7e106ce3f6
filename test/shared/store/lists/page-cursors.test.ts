import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { PageCursors } from "../../../../shared/store/lists/page-cursors.ts";
import { Bench, del, put, text } from "../support.ts";
import { batchesOf, countReads, hashedIds } from "./support.ts";

const KEYS = hashedIds(2000);
const DATA_BYTES = KEYS.length * 500;
const valueFor = (key: string) => key.padEnd(500, ".");
const VALUES = KEYS.toSorted().map(valueFor);

function imported(readAheadBytes = 8 << 20, toValue = valueFor): Bench {
  const limits = { dirtyKeys: 1, keysPerFlush: 1e6, cachedBytes: 64 << 10, readAheadBytes };
  const bench = new Bench(limits).atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  for (const batch of batchesOf(KEYS, 100)) bench.operations(batch.map((key) => put(key, toValue(key))));
  bench.flush();
  return bench;
}

function reader({ store }: Bench, isReverse = false) {
  const values: string[] = [];
  let after: string | null = null;
  return (pages: number): string[] => {
    for (let page = 0; page < pages; page++) {
      for (const row of store.readListPage("", { size: 50, after, isReverse })) {
        if (row === null || typeof row === "boolean") continue;
        after = row.key;
        values.push(text(row.value)!);
      }
    }
    return values;
  };
}

test("concurrent scans in both directions read unsorted batches only a few times", { tags: "long" }, () => {
  const bench = imported();
  const read = countReads(bench.storage.sql);
  const scans = [reader(bench), reader(bench), reader(bench, true)];
  for (let page = 0; page < 40; page++) for (const scan of scans) scan(1);
  expect(scans.map((scan) => scan(0))).toEqual([VALUES, VALUES, VALUES.toReversed()]);
  expect(read.bytes).toBeLessThan(scans.length * 4 * DATA_BYTES);
});

test("a page shows the writes since its values were read ahead", () => {
  const bench = imported();
  const scan = reader(bench);
  scan(2);
  const [changed, deleted] = KEYS.toSorted().slice(100);
  bench.operations([put(changed!, valueFor("new")), del(deleted!)]);
  bench.flush();
  expect(scan(1).slice(100, 102)).toEqual([valueFor("new"), VALUES[102]]);
});

test("a scan continues after compaction has trimmed the entries that it read ahead", { tags: "long" }, () => {
  const bench = imported();
  const scan = reader(bench);
  scan(2);
  const isKept = (_: string, at: number) => at < 100 || at % 10 === 0;
  bench.operations(KEYS.toSorted().flatMap((key, at) => (isKept(key, at) ? [] : del(key))));
  for (let step = 0; step < 100; step++) bench.compact();
  const log = bench.storage.sql.exec<{ bytes: number }>("SELECT total(length(body)) AS bytes FROM entries");
  expect(log.one().bytes).toBeLessThan(DATA_BYTES / 2);
  expect(scan(4)).toEqual(VALUES.filter(isKept));
});

test("a scan forgets its values when the store is reopened, as after a snapshot or a restore", {
  tags: "long",
}, () => {
  const bench = imported();
  const scan = reader(bench);
  scan(2);
  // The other values lie at the same places in their log.
  const other = imported(undefined, () => valueFor("other"));
  bench.store.open(other.storage, other.durable);
  expect(new Set(scan(1).slice(100))).toEqual(new Set([valueFor("other")]));
});

test.each<[string, (bench: Bench) => unknown]>([
  ["the node becomes quiet", ({ store }) => store.dropCaches()],
  ["a list needs the memory", ({ store }) => [...store.scan("")]],
  ["another scan needs the memory", (bench) => reader(bench, true)(2)],
])("a waiting scan loses its values when %s", (_, act) => {
  const bench = imported(1 << 20);
  const scan = reader(bench);
  scan(2);
  const read = countReads(bench.storage.sql);
  scan(1);
  expect(read.bytes).toBe(0);
  act(bench);
  read.bytes = 0;
  expect(scan(1)).toEqual(VALUES.slice(0, 200));
  expect(read.bytes).toBeGreaterThan(0);
});

test("cursors keep to their memory, and free it after the last page", () => {
  const cursors = new PageCursors();
  const all = ["a", "b", "c"].map((position) => cursors.take(position));
  for (const cursor of all) {
    cursor.isCostly = true;
    cursor.bytes = cursors.makeRoom(cursor, 60, 100);
  }
  expect(cursors.bytes).toBe(100);
  for (const cursor of all) cursors.release(cursor, null);
  expect(cursors.bytes).toBe(0);
});
