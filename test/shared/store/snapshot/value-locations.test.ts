import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ValueLocations } from "../../../../shared/store/snapshot/value-locations.ts";

const entry = fc.oneof(fc.integer({ min: 1, max: 20 }), fc.integer({ min: 2 ** 50, max: 2 ** 50 + 20 }));
const locations = fc.uniqueArray(fc.tuple(entry, fc.nat(2 ** 20), fc.nat(3)), {
  selector: ([index, offset]) => `${index} ${offset}`,
  maxLength: 40,
  size: "max",
});

test("each location is returned once, with the first range that includes its entry", async () => {
  await fc.assert(
    fc.property(locations, fc.array(entry), fc.integer({ min: 1, max: 9 }), (all, ends, runLength) => {
      const collected = new ValueLocations(runLength);
      for (const location of all) collected.add(...location);
      let after = 0;
      for (const end of [...ends.sort((a, b) => a - b), Number.MAX_SAFE_INTEGER]) {
        const expected = new Map<number, Map<number, number>>();
        for (const [index, offset, length] of all.filter(([index]) => index > after && index <= end)) {
          const parts = expected.getOrInsert(index, new Map());
          if (length > 0) parts.set(offset, length);
        }
        expect(collected.takeUpTo(end)).toEqual(expected);
        after = end;
      }
    }),
  );
});
