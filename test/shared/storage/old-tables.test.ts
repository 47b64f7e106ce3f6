import { expect, test } from "vitest";
import { OldTables, tablesNamed } from "../../../shared/storage/old-tables.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

test("obsolete tables are removed in steps, and the removal resumes after a restart", () => {
  const storage = new CrashingStorage({});
  const { sql } = storage;
  sql.exec("CREATE TABLE few (id INTEGER PRIMARY KEY, body BLOB)");
  for (let id = 0; id < 12; id++) sql.exec("INSERT INTO few VALUES (?, ?)", id, new Uint8Array(1 << 20));
  sql.exec("CREATE TABLE many (key BLOB PRIMARY KEY, body TEXT) WITHOUT ROWID");
  const all =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500) SELECT i FROM n";
  sql.exec(`INSERT INTO many SELECT CAST(i AS BLOB), NULL FROM (${all})`);
  const first = new OldTables(sql);
  expect(first.areLeft).toBe(false);
  first.add("few");
  first.add("many");
  const left = () =>
    tablesNamed(sql, "raft_scratch_old_").map(
      (name) => sql.exec<{ n: number }>(`SELECT count(*) AS n FROM ${name}`).one().n,
    );
  expect(left()).toEqual([12, 2500]);
  first.removeSome();
  expect(left()).toEqual([8, 2500]);

  const next = new OldTables(sql);
  sql.exec("CREATE TABLE few (id INTEGER PRIMARY KEY)");
  next.add("few");
  let steps = 0;
  for (; next.areLeft; steps++) storage.transactionSync(() => next.removeSome());
  expect(tablesNamed(sql, "")).toEqual([]);
  expect(steps).toBe(8);
});
