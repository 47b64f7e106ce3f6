import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import type { StateCopy } from "../../../../shared/replica/state-machine/state-machine.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import { writeMeta } from "../../../../shared/storage/meta.ts";
import { insertRows } from "../../../../shared/storage/table-pages.ts";
import type { TableRows } from "../../../../shared/storage/table-rows.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { decodeOperations } from "../../../../shared/store/commands/placed-operations.ts";
import { create, destroy, ONE, step, transaction } from "../locks/commands.ts";
import type { Bench } from "../support.ts";
import { del, put, TestStorage } from "../support.ts";
import { expireAll, expiring, expiryBench, hookOf, indexRows, START, sweep } from "./support.ts";

interface ModelKey {
  readonly modifyRevision: number;
  readonly expiresAt?: number | undefined;
  readonly session?: string | undefined;
}

/** Every write is a change here, because the steps never put a plain key's own value again. */
class Model {
  keys = new Map<string, ModelKey>();

  operations(index: number, time: number, operations: readonly Operation[], atomic: boolean): void {
    const keys = new Map(this.keys);
    for (const operation of operations) {
      const { key, cas } = operation;
      const before = keys.get(key);
      if (operation.type === "delete" && operation.recurse) {
        for (const name of keys.keys()) if (name.startsWith(key)) keys.delete(name);
      } else if (operation.type === "delete" && before === undefined) continue;
      else if (cas !== null && cas !== (before?.modifyRevision ?? 0)) {
        if (atomic) return;
      } else if (operation.type === "delete") keys.delete(key);
      else {
        const { expiry } = operation;
        const expiresAt = expiry && ("inMs" in expiry ? time + expiry.inMs : expiry.atMs);
        keys.set(key, { modifyRevision: index, expiresAt, session: before?.session });
      }
    }
    this.keys = keys;
  }

  endSession(index: number): void {
    for (const [key, { session }] of this.keys) if (session) this.keys.set(key, { modifyRevision: index });
  }

  get moments(): number[] {
    return [...this.keys.values()].flatMap(({ expiresAt }) => expiresAt ?? []);
  }

  due(time: number): Operation[] {
    const due = [...this.keys].filter(([, { expiresAt }]) => expiresAt !== undefined && expiresAt <= time);
    return due.map(([key, { modifyRevision }]) => del(key, { cas: modifyRevision }));
  }
}

const key = fc.constantFrom("a", "a/1", "a/2", "a/3", "b", "bö", "😀");
const cas = fc
  .option(fc.record({ cas: fc.nat(6) }), { freq: 2, nil: {} })
  .chain((one) => fc.constantFrom({}, one));
const expiry = fc.oneof(
  fc.record({ inMs: fc.constantFrom(1000, 2000, 60_000) }),
  fc.record({ atMs: fc.constantFrom(START - 1, START + 2000, START + 3000) }),
);
const operation = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(key, expiry, cas).map((parts) => expiring(...parts)) },
  fc.tuple(key, cas).map(([name, options]) => put(name, "", options)),
  fc.tuple(key, cas).map((parts) => del(...parts)),
  fc.constantFrom("", "a", "a/").map((prefix) => del(prefix, { recurse: true })),
);
const SIMPLE = ["flush", "flush", "crash", "compact", "forget", "quiet", "sweep", "copy", "install"] as const;
const anyStep = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constant("batch" as const),
      operations: fc.array(operation, { minLength: 1, maxLength: 5 }),
      atomic: fc.boolean(),
    }),
  },
  fc.record({ type: fc.constantFrom("text" as const, "lock" as const), key }),
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom("tick" as const, "propose", "commit", "end") }) },
  { weight: 6, arbitrary: fc.record({ type: fc.constantFrom(...SIMPLE) }) },
);
type Step = typeof anyStep extends fc.Arbitrary<infer Value> ? Value : never;

const limits = fc.record({
  dirtyKeys: fc.integer({ min: 1, max: 8 }),
  dirtyChanges: fc.integer({ min: 1, max: 16 }),
  keysPerFlush: fc.integer({ min: 1, max: 3 }),
  deletedKeys: fc.constantFrom(0, 1, 1000),
  prefixesLookedUp: fc.constantFrom(1, 256),
  quiescedRecords: fc.constantFrom(0, 2),
});

const node = new TestStorage();
node.database.exec("DROP TABLE entries");
LogStore.open(node, { id: "A", mintStoreId: () => "store" }).saveChecked(node);

/** Gives the store the table `meta` of a node, which says whether a snapshot has just replaced the tables. */
function addMeta({ storage }: Bench): void {
  const { sql } = node.sql.exec<{ sql: string }>("SELECT sql FROM sqlite_master WHERE name = 'meta'").one();
  storage.sql.exec(sql);
  for (const row of node.sql.exec("SELECT * FROM meta"))
    storage.sql.exec("INSERT INTO meta VALUES (?, ?, ?)", ...Object.values(row));
  writeMeta(storage.sql, "schemaVersion", 9);
  writeMeta(storage.sql, "boot", 1);
  writeMeta(storage.sql, "checkedBoot", 1);
}

/** A store and its model, which take the same steps. */
class Pair {
  readonly model = new Model();
  readonly bench: Bench;
  /** A deletion that a leader has proposed. It may be applied much later, and more than once. */
  #proposed: Command | null = null;
  #copy: { readonly copy: StateCopy; readonly early: TableRows[] } | null = null;

  constructor(bench: Bench) {
    this.bench = bench;
    addMeta(bench);
    bench.execute(create(ONE));
  }

  take(current: Step): void {
    const { bench, model } = this;
    const index = bench.last + 1;
    const value = new TextEncoder().encode(String(index));
    switch (current.type) {
      case "batch": {
        const operations = current.operations.map((one) => (one.type === "put" ? { ...one, value } : one));
        model.operations(index, bench.time, operations, current.atomic);
        return void bench.operations(operations, current.atomic);
      }
      case "text":
        model.operations(index, bench.time, [put(current.key, value)], false);
        return void bench.command(`SET ${current.key}=${index}`);
      case "lock":
        model.keys.set(current.key, { modifyRevision: index, session: ONE });
        return void bench.execute(transaction(step("lock", current.key, { session: ONE, value })));
      case "end":
        model.endSession(index);
        bench.execute(destroy(ONE));
        return void bench.execute(create(ONE));
      case "tick":
        bench.time += 1000;
        return;
      case "propose":
        this.#proposed = hookOf(bench).due(bench.time);
        return;
      case "commit":
        if (this.#proposed === null) return;
        model.operations(index, bench.time, decodeOperations(this.#proposed.bytes).operations, false);
        return void bench.execute(this.#proposed);
      default:
        this.#maintain(current.type);
    }
  }

  #maintain(type: (typeof SIMPLE)[number]): void {
    const { bench } = this;
    if (type === "flush") bench.flush();
    else if (type === "compact" && this.#copy === null) bench.compact();
    else if (type === "forget") bench.removeTombstones(bench.durable);
    else if (type === "quiet") bench.store.dropCaches();
    else if (type === "sweep") sweep(bench);
    else if (type === "install") this.install();
    else if (type === "copy" && this.#copy === null) {
      const copy = bench.store.copy();
      this.#copy = { copy, early: [...copy.early] };
    } else if (type === "crash") {
      this.#copy = null;
      bench.crash();
    }
  }

  /** Replaces the tables with the open copy. The index stays as it is, as it does on a follower. */
  install(): void {
    if (this.#copy === null) return;
    const { copy, early } = this.#copy;
    const { sql } = this.bench.storage;
    const rows = [...early, ...copy.late()];
    for (const table of copy.tables) sql.exec(`DELETE FROM ${table}`);
    for (const some of rows) insertRows(sql, some.table, some);
    writeMeta(sql, "checkedBoot", 0);
    this.#maintain("crash");
    writeMeta(sql, "checkedBoot", 1);
  }

  compareKeys(): void {
    const keys = this.bench.store
      .list("")
      .map(
        ({ key, modifyRevision, expiresAt, session }) =>
          [key, { modifyRevision, expiresAt, session }] as const,
      );
    expect(new Map(keys)).toEqual(this.model.keys);
  }

  compareIndex(): void {
    const { bench, model } = this;
    expect(hookOf(bench).nextAt).toBe(model.moments.length === 0 ? null : Math.min(...model.moments));
    const due = hookOf(bench).due(bench.time);
    const found = due === null ? [] : decodeOperations(due.bytes).operations;
    expect(new Set(found)).toEqual(new Set(model.due(bench.time)));
  }
}

test("moments and their index match the model through locks, prefix deletions, flushes, snapshots and crashes", {
  tags: "long",
}, async () => {
  const steps = fc.array(fc.tuple(anyStep, fc.boolean()), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(steps, limits, (all, few) => {
      const pair = new Pair(expiryBench(few));
      for (const [current, asks] of all) {
        pair.take(current);
        pair.compareKeys();
        // The index is not asked after every step, because asking moves its cursor, and a follower never calls `due`.
        if (asks) pair.compareIndex();
      }
      const { bench, model } = pair;
      pair.install();
      sweep(bench);
      expect(indexRows(bench)).toBe(model.moments.length);
      bench.crash();
      pair.compareIndex();
      expireAll(bench, Number.MAX_SAFE_INTEGER);
      model.operations(0, 0, model.due(Number.MAX_SAFE_INTEGER), false);
      pair.compareKeys();
    }),
    { numRuns: 150 },
  );
});
