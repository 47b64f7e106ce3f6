import { expect, test } from "vitest";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { Random } from "../../../../sim/random.ts";
import { seeds } from "../../../support/seed.ts";
import { Model } from "../model.ts";
import { Bench, del, put } from "../support.ts";

/**
 * Compares a store with the model while its records are evicted several times in each write-back round. A flush writes only
 * about one key, so a round spans many flushes.
 */

const FOLDERS = ["a/", "b/", "c/", "d/"];
const KEYS = FOLDERS.flatMap((folder) => [1, 2, 3, 4, 5].map((number) => `${folder}${number}`));
const PREFIXES = ["", ...FOLDERS];
const STEPS = 250;

/**
 * Returns a function that picks the next key. It often repeats a recent key, because an outdated change can be read only if
 * its key changed twice before one round.
 */
function keyPicker(random: Random): () => string {
  const picked = [random.pick(KEYS)];
  return () => {
    const key = random.pick(random.chance(0.4) ? picked.slice(-4) : KEYS);
    picked.push(key);
    return key;
  };
}

function anyOperation(random: Random, key: string, value: string): Operation {
  if (random.chance(0.05)) return del(random.pick(FOLDERS), { recurse: true });
  if (random.chance(0.25)) return del(key);
  // This put is refused if the key exists, which rolls back an atomic batch.
  return put(key, value, random.chance(0.1) ? { cas: 0 } : {});
}

function expectSameReads({ store }: Bench, model: Model, prefix: string, key: string): void {
  expect(store.list(prefix)).toEqual(model.list(prefix));
  expect(store.lastChangeUnder(prefix)).toSatisfy((last) => model.mayBeLastChangeUnder(prefix, last));
  expect(store.get(key)?.value).toEqual(model.get(key)?.value);
  expect(store.lastChangeOf(key)).toSatisfy((last) => model.mayBeLastChangeOf(key, last));
}

test.for(seeds(4))(
  "a store that evicts its records throughout its write-back rounds matches the model (seed %i)",
  { tags: "long" },
  (seed) => {
    const random = new Random(seed, "eviction");
    const nextKey = keyPicker(random);
    const model = new Model();
    const bench = new Bench({
      dirtySegments: random.int(8, 16),
      keysPerFlush: 1,
      // A prefix deletion uses a range tombstone for the keys beyond this number.
      deletedKeys: random.pick([1, 1000]),
      quiescedRecords: 0,
    });

    for (let step = 0; step < STEPS; step++) {
      const operations = Array.from({ length: random.int(1, 3) }, () =>
        anyOperation(random, nextKey(), `${step}`),
      );
      const atomic = random.chance(0.5);
      const expected = model.operations(bench.last + 1, operations, atomic);
      expect(bench.operations(operations, atomic)).toEqual(expected);

      if (random.chance(0.8)) bench.flush();
      if (random.chance(0.2)) bench.compact();
      if (random.chance(0.05)) {
        model.forgotten = bench.durable;
        bench.removeTombstones(bench.durable);
      }
      if (random.chance(0.01)) bench.crash();
      if (random.chance(0.8)) bench.store.dropCaches();
      // The prefix varies, because it decides which change log segments the store has loaded for the next entry.
      expectSameReads(bench, model, random.pick(PREFIXES), nextKey());
    }

    bench.flush();
    bench.crash();
    expect(bench.store.list("")).toEqual(model.list(""));
  },
);
