import { describe, expect, it } from "vitest";
import type { DurableStorage, SqlValue } from "../../../shared/storage/port.ts";
import { randomFrom } from "../../support/random.ts";

/** A storage under test, with functions to restart or crash its machine. */
export interface StorageUnderTest {
  readonly storage: DurableStorage;
  /** Restarts the node without losing data. The old storage must not be used afterwards. */
  restart(): Promise<DurableStorage>;
  /**
   * Simulates a power cut, which may lose unsynced writes. `random` is uniform in 0 … 1. Absent if the adapter cannot
   * simulate a power cut. The old storage must not be used afterwards.
   */
  crash?(random: () => number): Promise<DurableStorage>;
  dispose(): Promise<void>;
}

export type MakeStorage = () => Promise<StorageUnderTest>;

export interface StorageCheck {
  readonly title: string;
  /** If true, the check runs only on adapters that can simulate a power cut. */
  readonly needsCrash?: boolean;
  run(make: MakeStorage): Promise<void>;
}

/** Runs every check against an adapter. The checks with power failures get `crashTags`. */
export function testStorage(
  name: string,
  make: MakeStorage,
  canCrash: boolean,
  crashTags: string[] = [],
): void {
  describe(name, () => {
    for (const check of storageChecks) {
      const tags = check.needsCrash === true ? crashTags : [];
      it.skipIf(check.needsCrash === true && !canCrash)(check.title, { tags }, () => check.run(make));
    }
  });
}

/** The number of crashes per check. Each crash loses different unsynced writes. */
const CRASHES = 25;

export const storageChecks: readonly StorageCheck[] = [
  check("every type of bound SQL value is read back unchanged", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
    const bytes = new Uint8Array([0, 1, 127, 128, 255]);
    const values: SqlValue[] = [
      null,
      0,
      -1,
      1.5,
      Number.MAX_SAFE_INTEGER,
      Number.MIN_SAFE_INTEGER,
      "",
      "text",
      "NUL \0 and 😀 and ü",
      bytes.buffer,
      new ArrayBuffer(0),
    ];
    values.forEach((value, id) => {
      sql.exec("INSERT INTO t (id, v) VALUES (?, ?)", id, value);
    });
    const rows = sql.exec<{ id: number; v: SqlValue }>("SELECT id, v FROM t ORDER BY id").toArray();
    expect(rows.map((row) => plain(row.v))).toEqual(values.map(plain));
    expect(rows[9]!.v).toBeInstanceOf(ArrayBuffer);
  }),

  check("a query reads the new table after a rename has replaced the old table", async ({ storage }) => {
    const { sql } = storage;
    sql.exec("CREATE TABLE t (key BLOB PRIMARY KEY, v) WITHOUT ROWID");
    sql.exec("INSERT INTO t VALUES (?, ?)", new Uint8Array([1]), "before");
    const read = () => sql.exec<{ v: string }>("SELECT v FROM t WHERE key > ?", new Uint8Array(0)).one().v;
    expect(read()).toBe("before");
    const [made] = sql.exec<{ sql: string }>("SELECT sql FROM sqlite_master WHERE name = 't'").toArray();
    storage.transactionSync(() => {
      sql.exec(made!.sql.replace("TABLE t", "TABLE next_t"));
      sql.exec("INSERT INTO next_t VALUES (?, ?)", new Uint8Array([1]), "after");
      sql.exec("ALTER TABLE t RENAME TO old_t");
      sql.exec("ALTER TABLE next_t RENAME TO t");
    });
    expect(read()).toBe("after");
    sql.exec("DROP TABLE old_t");
    expect(read()).toBe("after");
  }),

  check("an INTEGER column stores the largest safe integers exactly", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)");
    sql.exec("INSERT INTO t VALUES (?, ?)", Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER - 1);
    const row = sql.exec<{ id: number; n: number; type: string }>("SELECT *, typeof(n) AS type FROM t").one();
    expect(row).toEqual({ id: Number.MAX_SAFE_INTEGER, n: Number.MAX_SAFE_INTEGER - 1, type: "integer" });
  }),

  check("binding a buffer view binds only the view's bytes", async ({ storage: { sql } }) => {
    const buffer = new Uint8Array([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]).buffer;
    const views = [new Uint8Array(buffer, 3, 4), new DataView(buffer, 3, 4), new Uint16Array(buffer, 4, 2)];
    const found = views.map((view) => plain(sql.exec<{ v: ArrayBuffer }>("SELECT ? AS v", view).one().v));
    expect(found).toEqual(
      [
        [3, 4, 5, 6],
        [3, 4, 5, 6],
        [4, 5, 6, 7],
      ].map((bytes) => ({ bytes })),
    );
  }),

  check("changing a buffer after an INSERT does not change the row", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (v BLOB)");
    const bytes = new Uint8Array([1, 2, 3]);
    sql.exec("INSERT INTO t VALUES (?)", bytes);
    bytes.fill(9);
    expect(plain(sql.exec<{ v: ArrayBuffer }>("SELECT v FROM t").one().v)).toEqual({ bytes: [1, 2, 3] });
  }),

  check("`exec` accepts 100 bound parameters and rejects 101", async ({ storage: { sql } }) => {
    const query = (count: number): string =>
      `SELECT ${Array.from({ length: count }, () => "?").join(" + ")} AS sum`;
    const ones = Array.from({ length: 100 }, () => 1);
    expect(sql.exec<{ sum: number }>(query(100), ...ones).one().sum).toBe(100);
    expect(() => sql.exec(query(101), ...ones, 1)).toThrow();
  }),

  check("one `exec` runs several statements without parameters", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE a (v); CREATE TABLE b (v); -- a ';' in a comment\nINSERT INTO a VALUES ('x;y');");
    expect(sql.exec("SELECT v FROM a").toArray()).toEqual([{ v: "x;y" }]);
    expect(sql.exec("SELECT v FROM b").toArray()).toEqual([]);
  }),

  check("an SQL error throws, and the storage stays usable", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)");
    sql.exec("INSERT INTO t VALUES (1)");
    expect(() => sql.exec("SELEC 1")).toThrow();
    expect(() => sql.exec("SELECT * FROM missing")).toThrow();
    expect(() => sql.exec("INSERT INTO t VALUES (1)")).toThrow();
    expect(sql.exec("SELECT id FROM t").toArray()).toEqual([{ id: 1 }]);
  }),

  check("a cursor returns each row only once", async ({ storage: { sql } }) => {
    const three = "SELECT 1 AS n UNION ALL SELECT 2 UNION ALL SELECT 3";
    expect([...sql.exec<{ n: number }>(three)].map((row) => row.n)).toEqual([1, 2, 3]);
    const cursor = sql.exec<{ n: number }>(three);
    for (const row of cursor) {
      expect(row.n).toBe(1);
      break;
    }
    expect(cursor.toArray()).toEqual([{ n: 2 }, { n: 3 }]);
    expect(cursor.toArray()).toEqual([]);
  }),

  check("`one()` throws unless the result has exactly one row", async ({ storage: { sql } }) => {
    expect(sql.exec("SELECT 7 AS n").one()).toEqual({ n: 7 });
    expect(() => sql.exec("SELECT 1 AS n WHERE 0").one()).toThrow();
    expect(() => sql.exec("SELECT 1 AS n UNION ALL SELECT 2").one()).toThrow();
  }),

  check("an INSERT with RETURNING returns its rows", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
    expect(sql.exec("INSERT INTO t (v) VALUES ('a') RETURNING id, v").one()).toEqual({ id: 1, v: "a" });
  }),

  check("`databaseSize` counts stored data, but not free pages", async ({ storage: { sql } }) => {
    sql.exec("CREATE TABLE t (v)");
    const before = sql.databaseSize;
    sql.exec("INSERT INTO t VALUES (zeroblob(100000))");
    expect(sql.databaseSize - before).toBeGreaterThan(90_000);
    sql.exec("DELETE FROM t");
    expect(sql.databaseSize - before).toBeLessThan(10_000);
  }),

  check("`transactionSync` commits all writes and returns its callback's result", async ({ storage }) => {
    const { sql } = storage;
    sql.exec("CREATE TABLE t (v)");
    const result = storage.transactionSync(() => {
      sql.exec("INSERT INTO t VALUES (1)");
      sql.exec("INSERT INTO t VALUES (2)");
      return "done";
    });
    expect(result).toBe("done");
    expect(sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: 1 }, { v: 2 }]);
  }),

  check("a transaction that throws is rolled back, including its new tables", async ({ storage }) => {
    const { sql } = storage;
    sql.exec("CREATE TABLE t (v)");
    sql.exec("INSERT INTO t VALUES (0)");
    const error = new Error("no");
    const attempt = (): void =>
      storage.transactionSync(() => {
        sql.exec("INSERT INTO t VALUES (1)");
        sql.exec("UPDATE t SET v = 9");
        sql.exec("CREATE TABLE u (v)");
        throw error;
      });
    expect(attempt).toThrow(error);
    expect(sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: 0 }]);
    expect(() => sql.exec("SELECT * FROM u")).toThrow();
    storage.transactionSync(() => sql.exec("INSERT INTO t VALUES (2)"));
    expect(sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: 0 }, { v: 2 }]);
  }),

  check("a transaction still commits if it catches an SQL error", async ({ storage }) => {
    const { sql } = storage;
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)");
    storage.transactionSync(() => {
      sql.exec("INSERT INTO t VALUES (1)");
      expect(() => sql.exec("INSERT INTO t VALUES (2), (1)")).toThrow();
      sql.exec("INSERT INTO t VALUES (3)");
    });
    expect(sql.exec("SELECT id FROM t").toArray()).toEqual([{ id: 1 }, { id: 3 }]);
  }),

  check("a row of 2 MB is read back unchanged after a restart", async (under) => {
    const { sql } = under.storage;
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)");
    const bytes = new Uint8Array(2_000_000).map((_, index) => index * 31);
    sql.exec("INSERT INTO t VALUES (1, ?)", bytes);
    await under.storage.sync();
    const storage = await under.restart();
    const { v } = storage.sql.exec<{ v: ArrayBuffer }>("SELECT v FROM t").one();
    expect(equal(new Uint8Array(v), bytes)).toBe(true);
    expect(storage.sql.exec("SELECT length(v) AS n FROM t").one()).toEqual({ n: bytes.length });
  }),

  check("`sync` resolves with no pending writes, and when called concurrently", async ({ storage }) => {
    await storage.sync();
    storage.sql.exec("CREATE TABLE t (v)");
    await Promise.all([storage.sync(), storage.sync(), storage.sync()]);
    await storage.sync();
  }),

  check("synced and unsynced writes survive a clean restart", async (under) => {
    under.storage.sql.exec("CREATE TABLE t (v)");
    under.storage.transactionSync(() => under.storage.sql.exec("INSERT INTO t VALUES (1)"));
    await under.storage.sync();
    under.storage.sql.exec("INSERT INTO t VALUES (2)");
    const storage = await under.restart();
    expect(storage.sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: 1 }, { v: 2 }]);
  }),

  crashCheck(
    "a crash loses only the newest unsynced transactions, each as a whole",
    async (under, random) => {
      await startPairs(under.storage);
      const synced = Math.floor(random() * 10);
      for (let n = 1; n <= synced; n++) writePair(under.storage, n);
      await under.storage.sync();
      const written = synced + Math.floor(random() * 10);
      for (let n = synced + 1; n <= written; n++) writePair(under.storage, n);
      const kept = pairsOf(await under.crash(random));
      expect(kept).toBeGreaterThanOrEqual(synced);
      expect(kept).toBeLessThanOrEqual(written);
    },
  ),

  crashCheck(
    "a second sync makes writes durable that were made during the first sync",
    async (under, random) => {
      await startPairs(under.storage);
      writePair(under.storage, 1);
      const first = under.storage.sync();
      writePair(under.storage, 2);
      const second = under.storage.sync();
      writePair(under.storage, 3);
      await second;
      expect(pairsOf(await under.crash(random))).toBeGreaterThanOrEqual(2);
      void first;
    },
  ),

  crashCheck(
    "data that survived one crash also survives an immediate second crash",
    async (under, random) => {
      await startPairs(under.storage);
      for (let n = 1; n <= 5; n++) writePair(under.storage, n);
      const kept = pairsOf(await under.crash(random));
      expect(pairsOf(await under.crash(random))).toBe(kept);
    },
  ),
];

function check(title: string, run: (under: StorageUnderTest) => Promise<void>): StorageCheck {
  return { title, run: (make) => using(make, run) };
}

type CrashingUnderTest = StorageUnderTest & Required<Pick<StorageUnderTest, "crash">>;

/** Creates a check that runs with several seeds, so that each crash loses different writes. */
function crashCheck(
  title: string,
  run: (under: CrashingUnderTest, random: () => number) => Promise<void>,
): StorageCheck {
  const runAll = async (make: MakeStorage): Promise<void> => {
    for (let seed = 1; seed <= CRASHES; seed++) {
      await using(make, (under) => run(under as CrashingUnderTest, randomFrom(seed)));
    }
  };
  return { title: `with power failures: ${title}`, needsCrash: true, run: runAll };
}

async function using(make: MakeStorage, run: (under: StorageUnderTest) => Promise<void>): Promise<void> {
  const under = await make();
  try {
    await run(under);
  } finally {
    await under.dispose();
  }
}

async function startPairs(storage: DurableStorage): Promise<void> {
  storage.sql.exec("CREATE TABLE a (n INTEGER PRIMARY KEY); CREATE TABLE b (n INTEGER PRIMARY KEY, v BLOB)");
  await storage.sync();
}

/** Writes one row to each of two tables in one transaction, so that a torn transaction is detectable. */
function writePair(storage: DurableStorage, n: number): void {
  storage.transactionSync(() => {
    storage.sql.exec("INSERT INTO a VALUES (?)", n);
    storage.sql.exec("INSERT INTO b VALUES (?, ?)", n, new Uint8Array(2000).fill(n));
  });
}

/** Returns the number of row pairs from `writePair`. Throws unless they are complete and numbered 1 … n. */
function pairsOf({ sql }: DurableStorage): number {
  const numbers = (table: "a" | "b"): number[] =>
    sql
      .exec<{ n: number }>(`SELECT n FROM ${table} ORDER BY n`)
      .toArray()
      .map((row) => row.n);
  const found = numbers("a");
  expect(found).toEqual(found.map((_, index) => index + 1));
  expect(numbers("b")).toEqual(found);
  return found.length;
}

/** Converts an SQL value to a form that `toEqual` compares by content. */
function plain(value: SqlValue): unknown {
  return value instanceof ArrayBuffer ? { bytes: [...new Uint8Array(value)] } : value;
}

function equal(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}
