import fc from "fast-check";
import { expect, test } from "vitest";
import { isRefusal } from "../../../shared/protocol/refusal.ts";
import type { Operation } from "../../../shared/store/commands/operations.ts";
import type { ApplyResult } from "../../../shared/store/key-value-store.ts";
import { Model } from "./model.ts";
import { Bench, del, put } from "./support.ts";

type Step =
  | { readonly type: "command"; readonly command: string }
  | { readonly type: "operations"; readonly operations: readonly Operation[]; readonly atomic: boolean }
  | { readonly type: "forget"; readonly kept: number }
  | { readonly type: "flush" | "crash" | "compact" | "open" | "take" | "quiet" };

// Use few keys, so that commands collide. They differ in UTF-8 length, and some are prefixes of others.
const key = fc.constantFrom("a", "ab", "a/1", "b", "ö", "\uffee", "😀", "😀a");
const word = fc.constantFrom("1", "2", "=", "größer", "😀");
const verb = (name: string): fc.Arbitrary<string> => fc.constantFrom(name, name.toLowerCase());
const space = fc.constantFrom("", " ", "\t ");

const command = fc.oneof(
  { weight: 4, arbitrary: fc.tuple(verb("SET"), key, space, space, word) },
  { weight: 1, arbitrary: fc.tuple(verb("SET"), key, space, space, fc.constant("two\nlines = two")) },
  { weight: 2, arbitrary: fc.tuple(verb("CAS"), key, word, word) },
  { weight: 2, arbitrary: fc.tuple(verb("DEL"), key) },
  { weight: 1, arbitrary: fc.tuple(verb("GET"), key) },
  {
    weight: 1,
    arbitrary: fc.constantFrom(["FOO", "a"], ["GET"], ["DEL", "a", "b"], ["SET", "a"], ["CAS", "a", "1"]),
  },
);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: command.map((words): Step => {
      const [name, ...rest] = words;
      if (words.length !== 5) return { type: "command", command: words.join(" ") };
      const [target, before, after, value] = rest;
      return { type: "command", command: `${name} ${target}${before}=${after}${value}`.trim() };
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constant("operations" as const),
      atomic: fc.boolean(),
      operations: fc.array(
        fc.oneof(
          fc
            .tuple(key, word, fc.option(fc.nat(12)), fc.nat(3))
            .map(([name, value, cas, flags]) => put(name, value, cas === null ? { flags } : { cas, flags })),
          fc.tuple(key, fc.option(fc.nat(12))).map(([name, cas]) => del(name, cas === null ? {} : { cas })),
          fc.constantFrom("", "a", "a/", "😀").map((prefix) => del(prefix, { recurse: true })),
        ),
        { minLength: 1, maxLength: 6 },
      ),
    }),
  },
  { weight: 2, arbitrary: fc.constant<Step>({ type: "flush" }) },
  { weight: 1, arbitrary: fc.constant<Step>({ type: "crash" }) },
  { weight: 5, arbitrary: fc.constant<Step>({ type: "compact" }) },
  { weight: 3, arbitrary: fc.nat(3).map((kept): Step => ({ type: "forget", kept })) },
  { weight: 4, arbitrary: fc.constant<Step>({ type: "quiet" }) },
  { weight: 1, arbitrary: fc.constant<Step>({ type: "open" }) },
  { weight: 2, arbitrary: fc.constant<Step>({ type: "take" }) },
);

/** Limits so low that about half of the runs write the key table occasionally, spread over several flushes. */
const limits = fc.record({
  dirtyKeys: fc.integer({ min: 1, max: 6 }),
  dirtyChanges: fc.integer({ min: 1, max: 12 }),
  keysPerFlush: fc.integer({ min: 1, max: 3 }),
  // A prefix deletion uses a range tombstone for the keys beyond this number.
  deletedKeys: fc.constantFrom(0, 1, 2, 1000),
  prefixesLookedUp: fc.constantFrom(1, 256),
  quietRecords: fc.constantFrom(0, 2),
});

const simplified = (result: ApplyResult): unknown => (isRefusal(result) ? "refused" : result);

function compare({ store }: Bench, model: Model): void {
  for (const prefix of ["", "a", "😀"]) {
    expect(store.list(prefix)).toEqual(model.list(prefix));
    expect(store.lastChangeUnder(prefix)).toSatisfy((last) => model.mayBeLastChangeUnder(prefix, last));
  }
  for (const name of ["a", "a/1", "b"]) {
    expect(store.lastChangeOf(name)).toSatisfy((last) => model.mayBeLastChangeOf(name, last));
  }
}

test("the store and its open lists match the model through flushes, cache drops, compactions and crashes", {
  tags: "long",
}, () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), limits, (steps, few) => {
      const model = new Model();
      const bench = new Bench(few);
      const results: unknown[] = [];
      const lists: { keys: Generator<unknown, unknown>; left: unknown[] }[] = [];
      for (const current of steps) {
        switch (current.type) {
          case "command":
            results.push(model.command(bench.last + 1, current.command));
            expect(simplified(bench.command(current.command))).toEqual(results.at(-1));
            break;
          case "operations":
            results.push(model.operations(bench.last + 1, current.operations, current.atomic));
            expect(bench.operations(current.operations, current.atomic)).toEqual(results.at(-1));
            break;
          case "flush":
            bench.flush();
            break;
          case "compact":
            bench.compact();
            break;
          case "quiet":
            bench.store.dropCaches();
            break;
          case "forget": {
            const upTo = Math.max(0, bench.durable - current.kept);
            model.forgotten = Math.max(model.forgotten, upTo);
            bench.removeTombstones(upTo);
            break;
          }
          case "open":
            lists.push({ keys: bench.store.scan(""), left: model.list("") });
            break;
          case "take":
            for (const { keys, left } of lists) expect(keys.next().value).toEqual(left.shift());
            break;
          case "crash":
            lists.length = 0;
            expect(bench.crash().map(simplified)).toEqual(results.slice(bench.durable));
            break;
        }
        compare(bench, model);
        expect(bench.store.get("a")?.value).toEqual(model.get("a")?.value);
        expect(bench.store.lastChange).toBe(model.lastChange());
      }
      for (const { keys, left } of lists) expect([...keys]).toEqual(left);
      expect([...bench.store.dump()]).toEqual(model.list(""));
      bench.flush();
      bench.crash();
      expect([...bench.store.dump()]).toEqual(model.list(""));
      compare(bench, model);
    }),
    { numRuns: 300 },
  );
});
