import fc from "fast-check";
import { expect, test } from "vitest";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { Model } from "../model.ts";
import { Bench, del, put } from "../support.ts";

/** Tests prefix deletions that span several blocks of the key table, with concurrent lists, watchers and disk failures. */

type Step =
  | { readonly type: "write"; readonly operations: readonly Operation[]; readonly atomic: boolean }
  | { readonly type: "flush" | "fail" | "read" | "forget"; readonly count: number }
  | { readonly type: "list"; readonly prefix: string }
  | { readonly type: "crash" | "give-up" };

// The emoji sorts after U+FFEE in UTF-8, but before it in UTF-16.
const directories = ["a/", "a/b/", "c/", "\uffee", "😀"];
const prefix = fc.oneof(
  { weight: 1, arbitrary: fc.constant("") },
  { weight: 4, arbitrary: fc.constantFrom(...directories) },
  {
    weight: 3,
    arbitrary: fc.tuple(fc.constantFrom(...directories), fc.nat(9)).map((parts) => parts.join("")),
  },
);
const key = fc
  .tuple(fc.constantFrom(...directories), fc.integer({ min: 10, max: 99 }))
  .map((parts) => parts.join(""));

const operations: fc.Arbitrary<Operation[]> = fc.oneof(
  fc
    .tuple(fc.constantFrom(...directories), fc.integer({ min: 10, max: 99 }), fc.nat(60))
    .map(([name, first, count]) =>
      Array.from({ length: count }, (_, at) => put(`${name}${first + at}`, "v")),
    ),
  prefix.map((name) => [del(name, { recurse: true })]),
  fc.tuple(key, fc.option(fc.nat(9))).map(([name, cas]) => [put(name, "w", cas === null ? {} : { cas })]),
  key.map((name) => [del(name)]),
);
const count = fc.integer({ min: 1, max: 12 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      type: fc.constant("write" as const),
      operations: fc
        .array(operations, { minLength: 1, maxLength: 4 })
        .map((some) => [...some.flat(), del("none")]),
      atomic: fc.boolean(),
    }),
  },
  { weight: 6, arbitrary: fc.record({ type: fc.constant("flush" as const), count }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant("fail" as const), count }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant("forget" as const), count }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant("list" as const), prefix }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant("read" as const), count }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constantFrom("crash" as const, "give-up" as const) }) },
);
const limits = fc.record({
  dirtyKeys: fc.constantFrom(1, 30),
  dirtyChanges: fc.constantFrom(1, 60),
  keysPerFlush: fc.constantFrom(1, 40),
  deletedKeys: fc.constantFrom(0, 1, 5),
  prefixesLookedUp: fc.constantFrom(1, 256),
});

const asked = ["", ...directories, "a/1", "a/b/2", "c/37"];

/** A list that is being read. */
interface List {
  readonly rows: Generator<unknown, void>;
  readonly expected: unknown[];
}

class Comparison {
  readonly model = new Model();
  readonly bench: Bench;
  #lists: List[] = [];

  constructor(few: ConstructorParameters<typeof Bench>[0]) {
    this.bench = new Bench(few);
  }

  take(now: Step): void {
    if (now.type === "write") this.#write(now.operations, now.atomic);
    else if (now.type === "flush") for (let flush = 0; flush < now.count; flush++) this.bench.flush();
    else if (now.type === "fail") this.#failAt(now.count);
    else if (now.type === "forget") this.#forget(now.count - 1);
    else if (now.type === "crash") this.#crash();
    else if (now.type === "list") this.#open(now.prefix);
    else if (now.type === "read") for (const list of this.#lists) this.#read(list, 10 * now.count);
    else this.#giveUp();
  }

  #write(all: readonly Operation[], atomic: boolean): void {
    const { model, bench } = this;
    const woken = new Set<string>();
    const cancel = asked.flatMap((name) => [
      bench.store.onChangeUnder(name, () => woken.add(`${name}*`)),
      ...(name === "" ? [] : [bench.store.onChange(name, () => woken.add(name))]),
    ]);
    const result = model.operations(bench.last + 1, all, atomic);
    expect(bench.operations(all, atomic)).toEqual(result);
    for (const end of cancel) end();
    const isNew = (revision: number) => revision === bench.last;
    const expected = [
      ...asked.filter((name) => isNew(model.lastChangeUnder(name))).map((name) => `${name}*`),
      ...asked.filter((name) => isNew(model.lastChangeOf(name))),
    ];
    expect([...woken].sort()).toEqual(expected.sort());
  }

  /** Garbage-collects tombstones, except those of the last `kept` entries. */
  #forget(kept: number): void {
    const upTo = Math.max(0, this.bench.durable - kept);
    this.model.forgotten = Math.max(this.model.forgotten, upTo);
    this.bench.removeTombstones(upTo);
  }

  /** Runs a flush in which the disk fails after the given number of SQL statements. */
  #failAt(statements: number): void {
    const { sql } = this.bench.storage;
    const { exec } = sql;
    let left = statements;
    sql.exec = (...args) => {
      if (left-- === 0) throw new Error("the disk is full");
      return exec(...args);
    };
    try {
      this.bench.flush();
    } catch {
      // A node whose write fails also restarts.
    } finally {
      sql.exec = exec;
    }
    this.#crash();
  }

  #crash(): void {
    this.#lists = [];
    this.bench.crash();
  }

  #open(name: string): void {
    this.#lists.push({ rows: this.bench.store.scan(name), expected: this.model.list(name) });
  }

  #giveUp(): void {
    const list = this.#lists.shift();
    if (list === undefined) return;
    this.#read(list, 1);
    list.rows.return();
  }

  #read({ rows, expected }: List, most: number): void {
    for (let row = 0; row < most; row++) expect(rows.next().value).toEqual(expected.shift());
  }

  check(): void {
    const { model, bench } = this;
    const { store } = bench;
    for (const name of asked) {
      const last = model.lastChangeUnder(name);
      if (last > 0) expect(store.hasChangedUnder(name, last - 1), name).toBe(true);
      expect(store.hasChangedUnder(name, Math.max(last, model.forgotten)), name).toBe(false);
      expect(store.lastChangeUnder(name), name).toSatisfy((found) => model.mayBeLastChangeUnder(name, found));
      if (name !== "") {
        expect(store.lastChangeOf(name), name).toSatisfy((found) => model.mayBeLastChangeOf(name, found));
      }
    }
    expect(store.list("")).toEqual(model.list(""));
  }
}

test("a store that uses range tombstones returns the same results as the reference model, which has none", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), limits, (steps, few) => {
      const both = new Comparison(few);
      for (const now of steps) {
        both.take(now);
        both.check();
      }
    }),
    { numRuns: 100 },
  );
});
