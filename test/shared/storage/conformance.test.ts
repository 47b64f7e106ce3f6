import { describe, expect, it } from "vitest";
import type { SqlBinding, SqlCursor, SqlStorage, SqlValue } from "../../../shared/storage/port.ts";
import type { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { storageChecks, testStorage } from "./storage-conformance.ts";
import { makeCrashingStorage, makeNodeStorage } from "./support.ts";

testStorage("NodeStorage", makeNodeStorage, true, ["long"]);
testStorage("CrashingStorage", () => makeCrashingStorage(), true);

/** Broken adapters, and the check that must catch each. */
const mutants: readonly {
  title: string;
  wrap: (storage: CrashingStorage) => CrashingStorage;
  caughtBy: string;
}[] = [
  {
    title: "forgets to sync",
    wrap: overriding(() => ({ sync: async () => {} })),
    caughtBy: "with power failures: a crash loses only the newest unsynced transactions, each as a whole",
  },
  {
    title: "reuses a sync that began before the write",
    wrap: overriding((storage) => {
      let running: Promise<void> | null = null;
      const sync = (): Promise<void> => {
        running ??= storage.sync().finally(() => {
          running = null;
        });
        return running;
      };
      return { sync };
    }),
    caughtBy: "with power failures: a second sync makes writes durable that were made during the first sync",
  },
  {
    title: "writes a transaction statement by statement",
    wrap: overriding(() => ({ transactionSync: (work) => work() })),
    caughtBy: "with power failures: a crash loses only the newest unsynced transactions, each as a whole",
  },
  {
    title: "keeps what a failed transaction wrote",
    wrap: overriding(() => ({ transactionSync: (work) => work() })),
    caughtBy: "a transaction that throws is rolled back, including its new tables",
  },
  {
    title: "binds the whole buffer of a view",
    wrap: overridingSql((sql, query, bindings) => {
      const whole = bindings.map((value) => (ArrayBuffer.isView(value) ? value.buffer : value));
      return sql.exec(query, ...(whole as SqlValue[]));
    }),
    caughtBy: "binding a buffer view binds only the view's bytes",
  },
  {
    title: "returns a cursor's rows twice",
    wrap: overridingSql((sql, query, bindings) => {
      const rows = sql.exec(query, ...bindings).toArray();
      return {
        toArray: () => rows,
        one: () => rows[0]!,
        [Symbol.iterator]: () => rows[Symbol.iterator](),
      };
    }),
    caughtBy: "a cursor returns each row only once",
  },
];

describe("the storage conformance suite", () => {
  it.each(mutants)("the conformance suite catches an adapter that $title", async ({ wrap, caughtBy }) => {
    const check = storageChecks.find((candidate) => candidate.title === caughtBy);
    expect(check).toBeDefined();
    await check!.run(() => makeCrashingStorage());
    await expect(check!.run(() => makeCrashingStorage(wrap))).rejects.toThrow();
  });
});

/** Wraps a storage and replaces some of its methods. `crash` still acts on the wrapped storage. */
function overriding(
  methods: (storage: CrashingStorage) => Partial<CrashingStorage>,
): (storage: CrashingStorage) => CrashingStorage {
  return (storage) => {
    const replaced = methods(storage);
    return new Proxy(storage, {
      get(target, name) {
        const value = Reflect.get(
          name in replaced ? replaced : target,
          name,
          name in replaced ? replaced : target,
        );
        return typeof value === "function" ? value.bind(name in replaced ? replaced : target) : value;
      },
    });
  };
}

type Exec = (
  sql: SqlStorage,
  query: string,
  bindings: readonly SqlBinding[],
) => SqlCursor<Record<string, SqlValue>>;

function overridingSql(exec: Exec): (storage: CrashingStorage) => CrashingStorage {
  return overriding((storage) => {
    const sql = {
      exec: (query: string, ...bindings: SqlBinding[]) => exec(storage.sql, query, bindings),
      get databaseSize() {
        return storage.sql.databaseSize;
      },
    };
    return { sql: sql as SqlStorage };
  });
}
