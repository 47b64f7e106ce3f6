import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { CommandDedup } from "../../../../shared/replica/dedup/command-dedup.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { openLog } from "../../../support/virtual/entries.ts";
import { range, recordCall, rowSizes, TIME, withResult } from "../../../support/virtual/recorded-calls.ts";

const KIB = 1024;
/** An upper bound for what the idempotency key and the other fields of an outcome add to a result. */
const OVERHEAD = 70;

const sum = (numbers: Iterable<number>) => [...numbers].reduce((a, b) => a + b, 0);

function open(keptBytes?: number) {
  const storage = new CrashingStorage();
  // Only a database with a log has its checksums verified.
  openLog(storage);
  const reopen = () => CommandDedup.open(storage, null, keptBytes);
  return { storage, reopen, dedup: reopen() };
}

/** Flushes, and returns the content of each row of `sessions` that was written; "" for a deleted row. */
function flushed(storage: CrashingStorage, dedup: CommandDedup, time = TIME): string[] {
  const exec = vi.spyOn(storage.sql, "exec");
  dedup.flush(time);
  const writes = exec.mock.calls.filter(([query]) => /(INTO|DELETE FROM) sessions /.test(query));
  exec.mockRestore();
  return writes.map((call) => String(call[3] ?? ""));
}

test("each large result is written once", () => {
  const { storage, dedup } = open();
  const written: string[] = [];
  for (const index of range(1, 2000)) {
    recordCall(dedup, index, 1000);
    if (index % 10 === 0) written.push(...flushed(storage, dedup));
  }
  expect(written.join().match(/#\d+#/g)).toEqual(range(1, 2000).map((index) => `#${index}#`));
  expect(written.join().length).toBeLessThan(2000 * 1200);
});

test("a flush writes at most one row besides those of its idempotency keys, wherever the large results are among them", () => {
  const { storage, dedup } = open();
  let index = 0;
  for (let flush = 0; flush < 8; flush++) {
    for (let at = 0; at < 4 * 128; at++) recordCall(dedup, ++index, at % 8 === 7 ? 1500 : 10);
    expect(flushed(storage, dedup).length).toBeLessThanOrEqual(4 + 1);
  }
});

test("a large result that expires among the newest costs no row of its own", () => {
  const { storage, dedup } = open();
  recordCall(dedup, 1, 1000);
  expect(flushed(storage, dedup)).toHaveLength(1);
  expect(flushed(storage, dedup, TIME + 10_001)).toEqual([""]);
  expect(rowSizes(storage).size).toBe(0);
});

test.each([
  ["the smallest large results", 110, 5000, '"'],
  ["one result that nearly fills the limit", 127 * KIB, 3, "\\"],
  ["characters of three bytes", 250, 3000, "€"],
  ["results that are too large to store", 3000 * KIB, 2, "x"],
])("no row reaches 1 MB after one flush of %s", (_what, length, count, filler) => {
  const { storage, dedup } = open();
  for (const index of range(1, count)) recordCall(dedup, index, length, { filler });
  dedup.flush(TIME);
  expect(Math.max(...rowSizes(storage).values())).toBeLessThan(1e6);
  expect(withResult(dedup, count)).toHaveLength(count);
});

test("a quiesced node keeps in memory the results that leave storage", () => {
  const { dedup, reopen } = open();
  for (const index of range(1, 400)) {
    recordCall(dedup, index, 2000);
    if (index % 10 !== 0) continue;
    dedup.flush(TIME);
    dedup.calls.dropStored();
  }
  expect(withResult(dedup, 400)).toEqual(range(1, 400));
  expect(withResult(reopen(), 400)).toEqual(range(271, 400));
});

test("erasing the results also removes those that no longer fit into memory", () => {
  const { storage, dedup } = open(4 * KIB);
  for (const index of range(1, 5)) {
    recordCall(dedup, index, 1500);
    if (index % 2 === 0) dedup.flush(TIME);
  }
  dedup.calls.eraseResults();
  dedup.flush(TIME);
  expect(sum(rowSizes(storage).values())).toBeLessThan(200);
});

const step = fc.record({
  length: fc.constantFrom(10, 300, 20 * KIB, 100 * KIB, 250 * KIB, 300 * KIB),
  forMs: fc.constantFrom(10_000, 1e9),
  next: fc.constantFrom("call", "call", "flush", "quiet", "restart"),
});

test("a restart after any flush finds the newest 256 KiB of results, and storage holds at most twice that", {
  tags: "long",
}, async () => {
  const limits = fc.constantFrom(256 * KIB, 32_768 * KIB);
  const property = fc.property(fc.array(step, { maxLength: 30, size: "max" }), limits, (steps, keptBytes) => {
    let { storage, dedup, reopen } = open(keptBytes);
    const newest: { index: number; bytes: number }[] = [];
    const small: number[] = [];
    for (const [at, { length, forMs, next }] of steps.entries()) {
      const index = at + 1;
      recordCall(dedup, index, length, { forMs });
      if (length < 256) small.push(index);
      else if (length < 256 * KIB) newest.push({ index, bytes: length + OVERHEAD });
      while (sum(newest.map(({ bytes }) => bytes)) > 256 * KIB) newest.shift();
      if (next === "call") continue;
      dedup.flush(TIME);
      const restarted = reopen();
      const promised = [...small, ...newest.map((one) => one.index)];
      expect(withResult(restarted, index)).toEqual(expect.arrayContaining(promised));
      expect(restarted.calls.size).toBe(index);
      expect(sum(rowSizes(storage).values())).toBeLessThan(512 * KIB + 150 * index);
      if (next === "quiet") dedup.calls.dropStored();
      if (next === "restart") dedup = restarted;
    }
    dedup.flush(TIME + 2e9);
    expect([rowSizes(storage).size, withResult(dedup, steps.length)]).toEqual([0, []]);
  });
  await fc.assert(property, { numRuns: 25 });
});

test.each([
  ["memory", 256 * KIB],
  ["storage", 32_768 * KIB],
])("a replay of forgotten calls does not displace the newest results from %s", (_where, keptBytes) => {
  const { dedup, reopen } = open(keptBytes);
  const applyLog = (to: CommandDedup, afterOld = () => {}) => {
    for (const index of range(1, 40)) recordCall(to, index, 10 * KIB);
    afterOld();
    for (const index of range(41, 45)) recordCall(to, index, 10 * KIB, { forMs: 20_000 });
  };
  applyLog(dedup, () => dedup.flush(TIME));
  dedup.flush(TIME + 10_001);

  // A state machine without snapshots applies the whole log again at each start.
  const restarted = reopen();
  applyLog(restarted);
  recordCall(restarted, 46, 10 * KIB, { forMs: 20_000 });
  restarted.flush(TIME + 10_001);
  for (const one of [restarted, reopen()]) expect(withResult(one, 46).slice(-6)).toEqual(range(41, 46));
});

const timedStep = fc.record({
  length: fc.constantFrom(10, 300, 60 * KIB, 150 * KIB),
  count: fc.constantFrom(1, 2, 130),
  forMs: fc.constantFrom(0, 2, 6, 1e9),
  next: fc.constantFrom("call", "flush", "quiet", "restart", "erase"),
});

test("while calls expire and results are erased, no live call is forgotten and no erased result stays stored", {
  tags: "long",
}, async () => {
  const limits = fc.constantFrom(256 * KIB, 32_768 * KIB);
  const steps = fc.array(timedStep, { maxLength: 20, size: "max" });
  const property = fc.property(steps, limits, (steps, keptBytes) => {
    let { storage, dedup, reopen } = open(keptBytes);
    const calls: { index: number; until: number; bytes: number }[] = [];
    let erased = 0;
    // Each step takes one millisecond of the log's time.
    for (const [now, { length, count, forMs, next }] of steps.entries()) {
      for (const at of range(1, count)) {
        const [index, size] = [calls.length + 1, at > 2 ? 10 : length];
        recordCall(dedup, index, size, { forMs: now + forMs });
        calls.push({ index, until: now + forMs, bytes: size < 256 ? 0 : size + OVERHEAD + 10 });
      }
      if (next === "call") continue;
      if (next === "erase") {
        dedup.calls.eraseResults();
        erased = calls.length;
      }
      dedup.flush(TIME + now);
      const restarted = reopen();
      const found = new Set(withResult(restarted, calls.length));
      let room = 256 * KIB;
      const lost = calls.toReversed().filter(({ index, until, bytes }) => {
        room -= bytes;
        const isPromised = index > erased && (bytes === 0 || room >= 0);
        const isKnown = restarted.calls.indexOf(`call-${index}`) === index;
        return until >= now && (!isKnown || (isPromised && !found.has(index)));
      });
      expect(lost).toEqual([]);
      const rows = storage.sql.exec<{ applied: string }>("SELECT applied FROM sessions").toArray();
      const stored = rows.flatMap(({ applied }) => applied.match(/(?<=#)\d+(?=#)/g) ?? []);
      expect(stored.filter((index) => Number(index) <= erased)).toEqual([]);
      if (next === "quiet") dedup.calls.dropStored();
      if (next === "restart") dedup = restarted;
    }
  });
  await fc.assert(property, { numRuns: 10 });
});
