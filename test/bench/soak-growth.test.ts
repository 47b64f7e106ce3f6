import { expect, test } from "vitest";
import type { Footprint } from "../../bench/soak/growth.ts";
import { aboveCaps, grownIn } from "../../bench/soak/growth.ts";

const MB = 1e6;
const LEVEL: Footprint = {
  heap: 40 * MB,
  resident: 200 * MB,
  database: 15 * MB,
  descriptors: 60,
  sessions: 25,
  freePages: 32 * MB,
  writeAheadLog: 16 * MB,
  recording: 64 * MB,
  blockingReads: 2,
};

/** Returns the measurements that are reported as leaks in a 45-minute run. `at` returns the values that change. */
function grown(at: (minute: number) => Partial<Footprint>): string[] {
  return grownIn(Array.from({ length: 180 }, (_, round) => ({ ...LEVEL, ...at(round / 4) })));
}

test("steady growth of memory, descriptors or sessions is reported as a leak", () => {
  expect(grown((minute) => ({ heap: (10 + minute) * MB }))).toEqual(["heap"]);
  expect(grown((minute) => ({ resident: (200 + 3 * minute) * MB }))).toEqual(["resident"]);
  expect(grown((minute) => ({ descriptors: 60 + minute, sessions: 2 * minute }))).toEqual([
    "descriptors",
    "sessions",
  ]);
});

test.for([1, 4, 7, 11, 14])(
  "usage that rises and falls every %d minutes is not reported as a leak, and does not hide a real leak",
  (period) => {
    const withLeak = (perMinute: number) => (minute: number) => ({
      database: (8 + (16 * (minute % period)) / period + perMinute * minute) * MB,
    });
    expect(grown(withLeak(0))).toEqual([]);
    expect(grown(withLeak(1))).toEqual(["database"]);
  },
);

test("a measurement above its cap is reported by name", () => {
  expect(aboveCaps(LEVEL)).toEqual([]);
  expect(aboveCaps({ ...LEVEL, writeAheadLog: 20 * MB })).toEqual(["writeAheadLog is 20000000"]);
});

test("growth in the first third of a soak run, while caches fill, is not reported as a leak", () => {
  expect(grown((minute) => ({ heap: 5 * Math.min(minute, 15) * MB }))).toEqual([]);
});
