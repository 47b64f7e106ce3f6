import { expect, test, vi } from "vitest";
import { decodeOperations } from "../../../../shared/store/commands/placed-operations.ts";
import type { Bench } from "../support.ts";
import { del, put, text } from "../support.ts";
import { expireAll, expiring, expiryBench, hasIndex, hookOf, indexRows, START, sweep } from "./support.ts";

const SOON = { inMs: 5000 };
const MOMENT = START + 5000;
const DAMAGED = expect.objectContaining({ code: "storage-damaged" });

function fill(bench: Bench, count: number, prefix = "k/"): void {
  for (let first = 0; first < count; first += 1000) {
    const length = Math.min(1000, count - first);
    bench.operations(Array.from({ length }, (_, n) => expiring(`${prefix}${first + n}`, SOON)));
    bench.flush();
  }
}

/** Counts the rows of the index that `work` reads and writes. */
function cost({ storage }: Bench, work: () => void): { read: number; written: number } {
  const { exec } = storage.sql;
  const changes = () => exec<{ n: number }>("SELECT total_changes() AS n").one().n;
  const counts = { read: 0, written: 0 };
  const spy = vi.spyOn(storage.sql, "exec").mockImplementation((query, ...bindings) => {
    if (!query.includes("raft_expiries")) return exec(query, ...bindings);
    const before = changes();
    const cursor = exec(query, ...bindings);
    counts.read += cursor.toArray().length;
    counts.written += changes() - before;
    return cursor;
  });
  work();
  spy.mockRestore();
  return counts;
}

test("the table appears with its first row, and a key that goes before the flush costs none", () => {
  const bench = expiryBench();
  bench.operations([put("plain", "v"), expiring("short", SOON)]);
  expireAll(bench, MOMENT);
  bench.flush();
  expect(hasIndex(bench)).toBe(false);
  for (let times = 0; times < 100; times++) bench.operations([expiring("hot", SOON)]);
  expect(cost(bench, () => bench.flush()).written).toBe(1);
});

test("nextAt reads few rows beyond those of deleted keys", () => {
  const bench = expiryBench();
  fill(bench, 100, "gone/");
  fill(bench, 1000);
  bench.operations(Array.from({ length: 100 }, (_, n) => del(`gone/${n}`)));
  expect(cost(bench, () => expect(hookOf(bench).nextAt).toBe(MOMENT)).read).toBeLessThan(200);
});

test("expiring a page of keys reads each of their rows once", () => {
  const bench = expiryBench();
  fill(bench, 300);
  bench.operations([expiring("later", { inMs: 9000 })]);
  bench.flush();
  const { read } = cost(bench, () => {
    expireAll(bench, MOMENT);
    expect(hookOf(bench).nextAt).toBe(START + 9000);
  });
  expect(read).toBeLessThan(310);
});

test("plain puts and nextAt neither read nor write the index", () => {
  const bench = expiryBench();
  fill(bench, 10);
  expect(hookOf(bench).nextAt).toBe(MOMENT);
  const counts = cost(bench, () => {
    bench.operations([put("plain", "v")]);
    bench.flush();
    bench.store.dropCaches();
    expect([hookOf(bench).nextAt, hookOf(bench).due(MOMENT - 1)]).toEqual([MOMENT, null]);
  });
  expect(counts).toEqual({ read: 0, written: 0 });
});

test.for([2048, 8192])(
  "%i keys that fall due together go in steps, at a fixed cost for each key",
  { tags: "long" },
  (count) => {
    const bench = expiryBench({});
    fill(bench, count);
    const { read, written } = cost(bench, () => {
      expect(expireAll(bench, MOMENT)).toBe(count / 512);
      bench.flush();
    });
    expect([bench.store.list(""), indexRows(bench), written]).toEqual([[], 0, count]);
    expect(read).toBeLessThan(2.2 * count);
  },
);

test("a read seeks by the whole primary key, so it does not pass all earlier keys of the same moment", () => {
  const bench = expiryBench();
  fill(bench, 1);
  const exec = vi.spyOn(bench.storage.sql, "exec");
  expect(hookOf(bench).nextAt).toBe(MOMENT);
  const [query, ...bindings] = exec.mock.lastCall!;
  const plan = bench.storage.sql.exec(`EXPLAIN QUERY PLAN ${query}`, ...bindings).one();
  expect(plan.detail).toContain("PRIMARY KEY ((expires_at,revision,key)>(?,?,?) AND expires_at<?)");
});

test("a deletion of long keys stays small", () => {
  const bench = expiryBench();
  fill(bench, 600, "键".repeat(168));
  expect(hookOf(bench).due(MOMENT)!.bytes.length).toBeLessThan(128 << 10);
  expireAll(bench, MOMENT);
  expect(bench.store.list("")).toEqual([]);
});

test("rows under a deleted prefix are passed in bounded steps, and go without any expiry", {
  tags: "long",
}, () => {
  const bench = expiryBench({ deletedKeys: 1 });
  fill(bench, 3000);
  bench.operations([del("k/", { recurse: true }), expiring("k/7", { inMs: 9000 })]);
  expect(cost(bench, () => expect(hookOf(bench).nextAt).toBe(MOMENT)).read).toBeLessThan(600);
  expect(expireAll(bench, MOMENT)).toBe(0);
  expect(hookOf(bench).nextAt).toBe(START + 9000);
  bench.flush();
  bench.crash();
  sweep(bench);
  expect(indexRows(bench)).toBe(1);
  expect(decodeOperations(hookOf(bench).due(START + 9000)!.bytes).operations).toEqual([
    del("k/7", { cas: bench.last }),
  ]);
});

test("a moment outlives the trimming of its entry", () => {
  const bench = expiryBench();
  bench.operations([put("large", "x".repeat(5000)), expiring("a", SOON)]);
  bench.operations([del("large")]);
  for (let steps = 0; steps < 20; steps++) bench.compact();
  expect(bench.storage.sql.exec("SELECT sum(length(body)) < 100 AS is_small FROM entries").one()).toEqual({
    is_small: 1,
  });
  bench.crash();
  expect([text(bench.store.get("a")?.value), hookOf(bench).nextAt]).toEqual(["v", MOMENT]);
});

test("the deletion of a group erases the index", () => {
  const bench = expiryBench();
  fill(bench, 10);
  bench.storage.transactionSync(() => bench.store.erase(bench.storage, bench.last));
  bench.crash();
  expect([hasIndex(bench), hookOf(bench).nextAt]).toEqual([false, null]);
  fill(bench, 1);
  expect(indexRows(bench)).toBe(1);
});

test.for([
  "UPDATE raft_expiries SET expires_at = expires_at - 1",
  "UPDATE raft_expiries SET revision = 7",
  "UPDATE raft_expiries SET key = x'41' WHERE key = CAST('k/1' AS BLOB)",
  "UPDATE raft_expiries SET checksum = checksum + 1",
  "DELETE FROM raft_expiries WHERE key = CAST('k/1' AS BLOB)",
  "DROP TABLE raft_expiries",
])("a start finds the damage of %s", (damage) => {
  const bench = expiryBench();
  fill(bench, 3);
  bench.storage.database.exec(damage);
  expect(() => bench.crash()).toThrow(DAMAGED);
});

test("a damaged moment stops a running node, and ends no key early", () => {
  const bench = expiryBench();
  fill(bench, 3);
  const fail = vi.fn();
  bench.store.open(bench.storage, bench.durable, fail);
  bench.storage.database.exec("UPDATE raft_expiries SET expires_at = expires_at - 4096");
  expect(() => hookOf(bench).nextAt).toThrow(DAMAGED);
  expect(() => hookOf(bench).due(MOMENT - 1)).toThrow(DAMAGED);
  expect(fail.mock.calls).toEqual([[DAMAGED], [DAMAGED]]);
});

test("a row whose removal the disk has lost stops the node, in place of endless deletions", () => {
  const bench = expiryBench();
  fill(bench, 1);
  bench.storage.database.exec("CREATE TABLE saved AS SELECT * FROM raft_expiries");
  bench.operations([put("k/0", "v")]);
  bench.flush();
  bench.storage.database.exec("INSERT INTO raft_expiries SELECT * FROM saved");
  expect(() => hookOf(bench).due(MOMENT)).toThrow(DAMAGED);
});

test("pages of due keys name each key once, although UTF-16 and the table order the keys differently", () => {
  const bench = expiryBench();
  const keys = ["\uffee", "😀"].flatMap((first) => Array.from({ length: 300 }, (_, n) => first + n));
  bench.operations(keys.map((key) => expiring(key, SOON)));
  bench.flush();
  const found: string[] = [];
  for (let due = hookOf(bench).due(MOMENT); due !== null; due = due.next())
    found.push(...decodeOperations(due.bytes).operations.map(({ key }) => key));
  expect(found.sort()).toEqual(keys.sort());
});
