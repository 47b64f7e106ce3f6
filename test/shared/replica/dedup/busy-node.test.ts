import { expect, test, vi } from "vitest";
import { CommandDedup } from "../../../../shared/replica/dedup/command-dedup.ts";
import { HashCounts } from "../../../../shared/replica/dedup/hash-counts.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { randomFrom } from "../../../support/random.ts";
import { seeds } from "../../../support/seed.ts";
import { openLog } from "../../../support/virtual/entries.ts";
import { range, recordCall, TIME, withResult } from "../../../support/virtual/recorded-calls.ts";

test("a busy node leaves its calls in storage, finds each of them, and reads nothing for a new one", {
  tags: "long",
}, () => {
  const count = 40_000;
  const storage = new CrashingStorage();
  openLog(storage);
  const first = CommandDedup.open(storage);
  for (const index of range(1, count)) {
    recordCall(first, index, index % 5_000 === 0 ? 1_000 : 10, { forMs: index <= 10_240 ? 1_000 : 10_000 });
    if (index % 1_024 === 0 || index === count) first.flush(TIME);
  }
  for (const dedup of [CommandDedup.open(storage), first]) {
    const exec = vi.spyOn(storage.sql, "exec");
    for (const index of range(count + 1, count + 100))
      expect(dedup.calls.indexOf(`call-${index}`)).toBeUndefined();
    expect([exec.mock.calls.length, dedup.calls.size]).toEqual([0, count]);
    expect([dedup.calls.indexOf("call-12000"), exec.mock.calls.length]).toEqual([12_000, 1]);
    exec.mockRestore();
    expect(withResult(dedup, count)).toHaveLength(count);
  }
  first.flush(TIME);
  first.flush(TIME + 1_001);
  expect(first.calls.size).toBe(count - 10_240);
  expect(withResult(first, count)).toEqual(range(10_241, count));
  first.flush(TIME + 10_001);
  expect(first.calls.size).toBe(0);
});

test.each(seeds(2))(
  "the hashes' table misses none that it holds, through collisions, growth and deletions (seed %i)",
  { tags: "long" },
  (seed) => {
    const random = randomFrom(seed);
    const table = new HashCounts();
    // Some hashes repeat, and their run wraps around the table's end.
    const draw = () => (random() < 0.002 ? -2 * Math.floor(random() * 40) : (random() * 2 ** 32) & ~1);
    const held: Int32Array[] = [];
    const deleted: Int32Array[] = [];
    for (let step = 0; step < 1_500; step++) {
      if (held.length > 0 && random() < 0.3) {
        deleted.push(...held.splice(Math.floor(random() * held.length), 1));
        table.deleteAll(deleted.at(-1)!);
      } else {
        held.push(Int32Array.from({ length: 128 }, draw));
        table.addAll(held.at(-1)!);
      }
    }
    const expected = new Set(held.flatMap((hashes) => [...hashes]));
    const all = [...held, ...deleted].flatMap((hashes) => [...hashes]);
    expect(all.filter((hash) => table.has(hash) !== expected.has(hash))).toEqual([]);
  },
);

test("the hashes' table has no room for more of a hash that was made to collide", () => {
  const table = new HashCounts();
  table.addAll(new Int32Array(200).fill(7));
  expect([table.hasRoomFor(Int32Array.of(7)), table.hasRoomFor(Int32Array.of(7_000))]).toEqual([false, true]);
});
