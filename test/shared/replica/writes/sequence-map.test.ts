import { equal } from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { SequenceMap } from "../../../../shared/replica/writes/sequence-map.ts";

// The loops use node:assert, because half a million calls of `expect` take seconds.

/** Returns the observable state of the map. */
function shown<Value>(map: SequenceMap<Value>): unknown {
  return { size: map.size, lowest: map.lowest, values: map.select(() => true) };
}

test("SequenceMap behaves like a Map under random operations", { tags: "long" }, async () => {
  // Mix consecutive sequence numbers with numbers that have the same low bits.
  const sequence = fc.oneof(
    fc.integer({ min: 0, max: 200 }),
    fc.integer({ min: 0, max: 40 }).map((at) => at * 64),
    fc.integer({ min: 0, max: 40 }).map((at) => 2 ** 40 + at * 1024),
  );
  const action = fc.oneof(
    { weight: 3, arbitrary: fc.record({ do: fc.constant("set" as const), sequence, value: fc.nat() }) },
    { weight: 2, arbitrary: fc.record({ do: fc.constant("take" as const), sequence, value: fc.nat() }) },
  );
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 300, size: "max" }), (actions) => {
      const map = new SequenceMap<number>();
      const model = new Map<number, number>();
      for (const { do: what, sequence, value } of actions) {
        if (what === "set") {
          map.set(sequence, value);
          model.set(sequence, value);
        } else {
          equal(map.take(sequence), model.get(sequence));
          model.delete(sequence);
        }
        equal(map.get(sequence), model.get(sequence));
        equal(map.has(sequence), model.has(sequence));
        equal(map.lowest, model.size === 0 ? null : Math.min(...model.keys()));
      }
      const inOrder = [...model].sort(([a], [b]) => a - b);
      expect(shown(map)).toEqual({
        size: model.size,
        lowest: inOrder[0]?.[0] ?? null,
        values: inOrder.map(([, value]) => value),
      });
      for (const [sequence, value] of model) equal(map.get(sequence), value);
    }),
    { numRuns: 500 },
  );
});

test("`SequenceMap` keeps an old key while 100,000 later keys are added and removed, and tracks the lowest key", () => {
  const map = new SequenceMap<string>();
  map.set(5, "stays");
  for (let sequence = 6; sequence < 100_000; sequence++) {
    map.set(sequence, "passes");
    if (sequence >= 26) map.take(sequence - 20);
    equal(map.lowest, 5);
  }
  expect(map.take(5)).toBe("stays");
  expect(map.lowest).toBe(99_980);
  expect(map.size).toBe(20);
});

test("`SequenceMap` still works after bursts of 10,000 keys were added and removed", () => {
  const map = new SequenceMap<number>();
  for (let rush = 0; rush < 3; rush++) {
    for (let at = 0; at < 10_000; at++) map.set(rush * 10_000 + at, at);
    expect(map.size).toBe(10_000);
    for (let at = 0; at < 10_000; at++) equal(map.take(rush * 10_000 + at), at);
    expect(shown(map)).toEqual({ size: 0, lowest: null, values: [] });
  }
  map.set(7, 1);
  expect(shown(map)).toEqual({ size: 1, lowest: 7, values: [1] });
});

test("SequenceMap rejects negative sequence numbers", () => {
  expect(() => new SequenceMap().set(-1, 0)).toThrow("sequences are not negative");
});

test("removing the lowest of many consecutive keys from a `SequenceMap` probes only a few hash table slots", () => {
  const looks = vi.spyOn(Math, "imul");
  const map = new SequenceMap<number>();
  for (let sequence = 0; sequence < 16_000; sequence++) map.set(sequence, sequence);
  looks.mockClear();
  for (let sequence = 0; sequence < 1000; sequence++) map.take(sequence);
  // Expect one hash computation for each removed key, and one for each key that may have to move into the gap.
  expect(looks.mock.calls.length).toBeLessThan(5000);
  looks.mockRestore();
});
