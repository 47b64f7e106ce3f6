import { expect, test } from "vitest";
import type { Backup } from "../../../../shared/replica/requests.ts";
import { SnapshotFrameReader } from "../../../../shared/replica/snapshots/frames.ts";
import { IncomingTables } from "../../../../shared/replica/snapshots/incoming-tables.ts";
import { isInstalling } from "../../../../shared/replica/state-machine/staged-tables.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { TableCopies } from "../../../../shared/replica/state-machine/table-copies.ts";
import type { SqlStorage } from "../../../../shared/storage/port.ts";
import { readTable } from "../../../../shared/storage/table-rows.ts";
import { schemaObjects, tableNames } from "../../../../shared/storage/table-schema.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { dumpTables, MANY_KINDS, Statements, upTo } from "../../../support/own-tables.ts";
import { openLog } from "../../../support/virtual/entries.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

const compaction = { leastEntries: 20, keptEntries: 5, followerPatienceMs: 500 };

async function start(program: () => StateMachine, ids = ["A", "B", "C"]): Promise<World> {
  const world = new World(ids, { compaction });
  for (const machine of world.machines) {
    machine.program = program;
    await machine.start();
  }
  await world.until(() => world.machines.every((one) => one.knowsAll && isCaughtUp(world, one)));
  return world;
}

async function run(world: World, ...statements: string[]): Promise<void> {
  for (const statement of statements) await world.answer(world.leader.execute(statement));
}

/** Writes enough for a round of compaction, and waits for it. */
async function compact(world: World): Promise<void> {
  await run(world, ...Array<string>(80).fill("SELECT 1"));
  await world.run(3000);
}

/** Runs the statements while a follower is down, until it needs a snapshot. */
async function leaveBehind(world: World, ...statements: string[]): Promise<Machine> {
  await world.run(2000);
  const [follower] = world.followers as [Machine];
  follower.crash();
  await world.run(2000);
  await run(world, ...statements);
  await compact(world);
  return follower;
}

async function expectCaughtUp(world: World, follower: Machine): Promise<void> {
  await world.until(() => follower.fatal !== null || isCaughtUp(world, follower));
  await world.run(3000);
  expect(follower.fatal).toBe(null);
  expect(dumpTables(follower.storage.sql)).toEqual(dumpTables(world.leader.storage.sql));
  expect(tableNames(follower.storage.sql).filter((name) => name.includes("scratch"))).toEqual([]);
}

const backUp = (world: World) =>
  world.answer(new Waiting(world.leader.node.backup({ timeoutMs: 5000, forward: true, stale: false })));
const count = (sql: SqlStorage, table: string) => sql.exec(`SELECT count(*) AS n FROM ${table}`).one().n;

/** Reads a whole backup, and returns the index of its last entry. */
function lastEntryOf(backup: Backup): unknown {
  const reader = new SnapshotFrameReader();
  let index: unknown;
  for (let part = backup.next(); part !== null; part = backup.next()) {
    for (const frame of reader.read(part))
      if (frame.kind === "rows" && frame.rows.table === "entries") index = frame.rows.rows.at(-1)![0];
  }
  return index;
}

test("a snapshot transfers SQL tables of all kinds while commands keep writing to them", {
  tags: "long",
}, async () => {
  const world = await start(() => new Statements());
  await run(world, ...MANY_KINDS, "CREATE TABLE dropped (a)");
  const follower = await leaveBehind(world, "DROP TABLE dropped", "CREATE TABLE later (a UNIQUE)");
  follower.storage.sql.exec("CREATE TABLE local (a); INSERT INTO local VALUES (1)");
  await follower.start();
  for (let n = 0; follower.eventsOf("snapshot-taken").length === 0 && n < 2000; n++)
    await run(world, `INSERT INTO codes VALUES ('n${n}'); INSERT INTO later VALUES (${n})`);
  expect(follower.eventsOf("snapshot-taken")).toHaveLength(1);
  await run(world, "INSERT INTO codes VALUES ('last')");
  await expectCaughtUp(world, follower);
  expect(count(follower.storage.sql, "local")).toBe(1);
});

test("large tables of a snapshot are installed in steps, and the installation resumes after a crash", {
  tags: "long",
}, async () => {
  const world = await start(() => new Statements(["big"]));
  await run(
    world,
    "CREATE TABLE big (a); CREATE INDEX by_a ON big (a); CREATE VIEW seen AS SELECT * FROM big",
  );
  const follower = await leaveBehind(world, `INSERT INTO big SELECT i FROM ${upTo(30_000)}`);
  await follower.start();
  const { sql } = follower.storage;
  await world.until(() => isInstalling(sql) && (count(sql, "big") as number) > 15_000);
  follower.storage = follower.storage.crash(() => 0, "all");
  follower.crash();
  expect(isInstalling(follower.storage.sql)).toBe(true);
  await follower.start();
  await expectCaughtUp(world, follower);
});

test("a follower's unflushed changes are not written into the tables of an installed snapshot", {
  tags: "long",
}, async () => {
  const world = await start(() => new Statements());
  const [follower] = world.followers as [Machine];
  await run(world, "CREATE TABLE t (a)", `INSERT INTO t SELECT i FROM ${upTo(5000)}`);
  await world.run(2000);
  // A backup that is being read keeps the follower from flushing.
  const backup = await world.answer(
    new Waiting(follower.node.backup({ timeoutMs: 5000, forward: true, stale: true })),
  );
  for (let part = 0; part < 5; part++) backup.next();
  await run(world, "INSERT INTO t VALUES (2)");
  await world.until(() => isCaughtUp(world, follower));
  world.isolate(follower);
  await world.run(2000);
  await compact(world);
  world.heal();
  await world.until(() => follower.eventsOf("snapshot-taken").length > 0);
  await run(world, "INSERT INTO t VALUES (3)");
  await expectCaughtUp(world, follower);
});

test("a state machine's own snapshot code preserves indexes, triggers and negative numbers", {
  tags: "long",
}, async () => {
  const program = (): StateMachine => {
    const inner = new Statements();
    let sql: SqlStorage;
    const table = { table: "Things2", columns: ["id", "price"], first: 0, together: 10 };
    return {
      open(storage) {
        sql = storage.sql;
        inner.open(storage);
        sql.exec(`CREATE TABLE IF NOT EXISTS Things2 (id INTEGER PRIMARY KEY, price REAL);
          CREATE INDEX IF NOT EXISTS by_price ON Things2 (price);
          CREATE TRIGGER IF NOT EXISTS cheaper AFTER INSERT ON Things2 BEGIN UPDATE Things2 SET price = price - 1; END`);
      },
      apply: (entry) => inner.apply(entry),
      flush: () => inner.flush(),
      describe: () => "",
      *neededEntries() {
        return () => false;
      },
      copy: () => ({ tables: ["Things2"], early: [], late: () => [...readTable(sql, table)], end() {} }),
    };
  };
  const world = await start(program);
  const follower = await leaveBehind(world, `INSERT INTO Things2 SELECT i, 0.5 FROM ${upTo(25)}`);
  await follower.start();
  await expectCaughtUp(world, follower);
  expect(follower.eventsOf("snapshot-taken")).toHaveLength(1);
});

test("a backup that begins while another is read has all acknowledged commands", async () => {
  const world = await start(() => new Statements(), ["A"]);
  await run(world, "CREATE TABLE t (a)", `INSERT INTO t SELECT i FROM ${upTo(5000)}`);
  const first = await backUp(world);
  for (let part = 0; part < 5; part++) first.next();
  await run(world, "DELETE FROM t");
  await world.run(5000);
  expect(count(world.leader.storage.sql, "t")).toBe(5000);
  expect(lastEntryOf(await backUp(world))).toBe(world.leader.raft.lastIndex);
  first.end();
  await world.run(2000);
  expect(count(world.leader.storage.sql, "t")).toBe(0);
});

test("a clean stop flushes all applied state, even while a backup is being read", async () => {
  const world = await start(() => new Statements(), ["A"]);
  await run(world, "CREATE TABLE t (a)", `INSERT INTO t SELECT i FROM ${upTo(5000)}`);
  const { node, storage } = world.leader;
  const backup = await backUp(world);
  for (let part = 0; part < 5; part++) backup.next();
  await run(world, "DELETE FROM t");
  await world.answer(new Waiting(node.stop()));
  expect(count(storage.sql, "t")).toBe(0);
});

test("a second concurrent backup waits for applied entries that are not yet on disk", async () => {
  const world = await start(() => new Statements());
  const [follower] = world.followers as [Machine];
  const begin = () => follower.node.backup({ timeoutMs: 5000, forward: true, stale: false });
  await run(world, "CREATE TABLE t (a)", `INSERT INTO t SELECT i FROM ${upTo(5000)}`);
  await world.run(2000);
  const first = await world.answer(new Waiting(begin()));
  for (let part = 0; part < 5; part++) first.next();
  follower.storage.stall();
  await run(world, "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)");
  const { lastIndex } = world.leader.raft;
  await world.until(() => follower.raft.appliedIndex === lastIndex);
  const second = new Waiting(begin().then(lastEntryOf));
  await world.run(100);
  follower.storage.resume();
  expect(await world.answer(second)).toBe(lastIndex);
});

test("a snapshot installs even if the follower still has a virtual table that a command has dropped", {
  tags: "long",
}, async () => {
  const world = await start(() => new Statements());
  await run(world, "CREATE VIRTUAL TABLE words USING fts5(a); INSERT INTO words VALUES ('one')");
  const follower = await leaveBehind(world, "DROP TABLE words");
  await follower.start();
  await expectCaughtUp(world, follower);
  expect(follower.eventsOf("snapshot-taken")).toHaveLength(1);
});

test("a crash during the start-up cleanup loses no trigger and no view", async () => {
  for (let kept = 0; kept < 8; kept++) {
    const storage = new CrashingStorage();
    storage.sql.exec(`CREATE TABLE raft_scratch_incoming_entries (a); CREATE TABLE t (a); CREATE VIEW seen AS SELECT * FROM t;
        CREATE TRIGGER added AFTER INSERT ON t BEGIN SELECT 1; END`);
    await storage.sync();
    const tables = new IncomingTables(storage.sql);
    while (tables.hasObsolete) storage.transactionSync(() => tables.removeObsoleteStep());
    const names = schemaObjects(storage.crash(() => kept / 8).sql).map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining(["seen", "added"]));
  }
});

test("copying tables for a snapshot is aborted if the copy falls too far behind the applied commands", () => {
  const { sql } = new CrashingStorage();
  sql.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)");
  const copies = new TableCopies(sql, ["t"]);
  const rows = copies.begin().late();
  copies.recordApplied(31 << 20);
  expect(copies.areRead).toBe(true);
  copies.recordApplied(2 << 20);
  expect(copies.areRead).toBe(false);
  expect(() => [...rows]).toThrow(expect.objectContaining({ code: "copy-too-slow" }));
});

test.each([
  ["CREATE VIRTUAL TABLE t USING fts5(a)", "table t is a virtual table"],
  ["CREATE TABLE t (rowid, _rowid_, oid)", "columns named rowid"],
  [`CREATE TABLE t (${Array.from({ length: 100 }, (_, at) => `c${at}`)})`, "more than 100 columns"],
  ["CREATE TABLE t (a PRIMARY KEY); CREATE TABLE u (a REFERENCES t)", "table u has a foreign key to t"],
])(
  "a table that cannot be copied is reported, and the log is not compacted: %#",
  async (statement, problem) => {
    const world = await start(() => new Statements(["t"]), ["A"]);
    await run(world, statement);
    await compact(world);
    expect(world.leader.eventsOf("tables-not-copied")).toMatchObject([
      { reason: expect.stringContaining(problem) },
    ]);
    expect(world.leader.rows.length).toBeGreaterThan(80);
    await expect(backUp(world)).rejects.toThrow(problem);
    expect(world.leader.fatal).toBe(null);
  },
);

/** Creates an empty table with the definition of another, as release 0.2 created its temporary tables. */
function createLike(sql: SqlStorage, table: string, name: string): void {
  const definition = schemaObjects(sql).find((object) => object.name === table)!.sql;
  sql.exec(definition.replace(table, name));
}

function cleanUp(sql: SqlStorage): string[] {
  const tables = new IncomingTables(sql);
  while (tables.hasObsolete) tables.removeObsoleteStep();
  return tableNames(sql);
}

test("a start removes the temporary tables of release 0.2", () => {
  const storage = new CrashingStorage();
  const { sql } = storage;
  openLog(storage);
  new KeyValueStore().open(storage, 0);
  const before = tableNames(sql);
  for (const table of ["entries", "keys"]) createLike(sql, table, `incoming_${table}`);
  createLike(sql, "change_segments", "replaced");
  sql.exec("ALTER TABLE replaced RENAME TO old_12");
  expect(cleanUp(sql)).toEqual(before);
});

test("a start keeps a program's tables, whatever their names and although `stateTables` omits them", () => {
  const storage = new CrashingStorage();
  const { sql } = storage;
  openLog(storage);
  const kept = ["keys", "old_12", "incoming_keys", "incoming_entries", "incoming_orders"];
  for (const name of kept) sql.exec(`CREATE TABLE ${name} (a); INSERT INTO ${name} VALUES (1)`);
  sql.exec("CREATE TABLE old_2024 AS SELECT * FROM entries; CREATE INDEX by_a ON old_12 (a)");
  const before = schemaObjects(sql);
  cleanUp(sql);
  expect(schemaObjects(sql)).toEqual(before);
  for (const name of kept) expect(count(storage.sql, name)).toBe(1);
});
