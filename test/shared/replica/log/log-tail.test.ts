import { beforeEach, describe, expect, test, vi } from "vitest";
import { LogTail } from "../../../../shared/replica/log/log-tail.ts";
import type { LogEntry } from "../../../../shared/storage/entry.ts";
import type { LogStore } from "../../../../shared/storage/log-store.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { commandEntry, noopEntry, openLog, textOf } from "../../../support/virtual/entries.ts";

const mebibyte = 1 << 20;
const everything = Number.POSITIVE_INFINITY;
const indexes = (entries: Iterable<LogEntry>) => [...entries].map(({ index }) => index);
const span = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i);

let storage: CrashingStorage;
let store: LogStore;

beforeEach(() => {
  storage = new CrashingStorage();
  store = openLog(storage);
  storage.transactionSync(() => store.saveHardState({ term: 9, votedFor: null }));
});

const save = (...entries: readonly LogEntry[]) => storage.transactionSync(() => store.append(entries));
const stageAll = (tail: LogTail, entries: readonly LogEntry[]) => entries.map((one) => tail.stage(one, 5));

/** Adds entries 1 to `last` to memory with `size`, and to storage with their real size. The size shows where an entry was read. */
function inBoth(tail: LogTail, last: number, size: number): LogEntry[] {
  const entries = stageAll(
    tail,
    span(1, last).map((index) => ({ ...commandEntry(index), size })),
  );
  save(...entries.map((one) => ({ ...one, size: one.data.bytes.length })));
  return entries;
}

/**
 * Returns a log with entries up to `stored` in storage and the rest in memory. Each entry in memory counts as 1 MiB, so
 * `evict` can drop all but eight.
 */
function large(stored: number, last: number): LogTail {
  save(...span(1, stored).map((index) => commandEntry(index)));
  const tail = new LogTail(store);
  stageAll(
    tail,
    span(stored + 1, last).map((index) => ({ ...commandEntry(index), size: mebibyte })),
  );
  return tail;
}

test("`evictAll` keeps only the entries that are still needed in memory", () => {
  const tail = new LogTail(store);
  inBoth(tail, 5, 999);
  tail.evictAll(3);
  tail.evictAll(2);
  const read = span(1, 5).flatMap((index) => tail.read(index, index, everything));
  expect(read.map(({ size }) => size === 999)).toEqual([false, false, false, true, true]);
  tail.evictAll(9);
  expect(tail.lastIndex).toBe(5);
  expect(tail.stage(commandEntry(6), 5)).toMatchObject({ index: 6, ordinal: 5 });
});

describe("staging new entries from the Raft instance", () => {
  test("a newly staged entry is readable at once, and gets a timestamp and a position among the client commands", () => {
    save(noopEntry(1), commandEntry(2, { ordinal: 0 }));
    const tail = new LogTail(store);
    const entry = { index: 3, term: 1, kind: "noop", size: 0 } as const;
    const time = 2_000_000_000_000;
    expect(tail.stage(entry, time)).toMatchObject({ index: 3, ordinal: 1, data: { time, origin: null } });
    expect(tail.stage(commandEntry(4, { ordinal: 99 }), 5)).toMatchObject({ ordinal: 1 });
    expect(tail.lastIndex).toBe(4);
    expect(indexes(tail.read(1, 4, everything))).toEqual([1, 2, 3, 4]);
  });

  test("entry times never decrease, even when the clock goes back", () => {
    save(commandEntry(1));
    const tail = new LogTail(store);
    const earlier = tail.read(1, 1, everything)[0]?.data.time;
    expect(tail.nextTime(5)).toBe(earlier);
    expect(tail.stage({ index: 2, term: 1, kind: "noop", size: 0 }, 5).data.time).toBe(earlier);
  });

  test("staging an entry that would leave a gap in the log throws", () => {
    const tail = new LogTail(store);
    expect(() => tail.stage(commandEntry(2), 5)).toThrow("the log has no gaps");
  });

  test("a staged entry replaces conflicting entries in memory", () => {
    const tail = new LogTail(store);
    stageAll(tail, [noopEntry(1), ...span(2, 6).map((index) => commandEntry(index))]);
    tail.stage(commandEntry(4, { term: 2, text: "SET new=1" }), 5);
    expect(tail.lastIndex).toBe(4);
    expect(tail.commandIndexAfter(4)).toBe(3);
    expect(tail.read(4, 4, everything).map(textOf)).toEqual(["SET new=1"]);
  });

  test("a staged entry replaces conflicting entries in storage", () => {
    save(noopEntry(1), ...span(2, 6).map((index) => commandEntry(index, { ordinal: index - 2 })));
    const tail = new LogTail(store);
    tail.stage(commandEntry(4, { term: 2, text: "SET new=1" }), 5);
    expect(tail.lastIndex).toBe(4);
    expect(tail.commandIndexAfter(4)).toBe(3);
    expect(tail.read(1, 4, everything).map(textOf)).toEqual(["", "SET x=2", "SET x=3", "SET new=1"]);
  });
});

describe("reading the log", () => {
  test("a log read can span stored and in-memory entries", () => {
    const tail = large(5, 10);
    for (const first of [1, 4, 5, 6, 10]) {
      expect(indexes(tail.read(first, 10, everything))).toEqual(span(first, 10));
    }
  });

  test("a log read respects its byte limit in storage and in memory, but returns at least one entry", () => {
    const tail = large(5, 10);
    const { length } = commandEntry(1).data.bytes;
    expect(indexes(tail.read(1, 10, 2 * length))).toEqual([1, 2]);
    expect(indexes(tail.read(1, 10, 0))).toEqual([1]);
    expect(indexes(tail.read(4, 10, 2 * length + mebibyte))).toEqual([4, 5, 6]);
    expect(indexes(tail.read(4, 10, length + mebibyte))).toEqual([4, 5]);
    expect(indexes(tail.read(5, 10, length))).toEqual([5]);
    expect(indexes(tail.read(7, 10, 2 * mebibyte))).toEqual([7, 8]);
    expect(indexes(tail.read(7, 10, 1))).toEqual([7]);
  });

  test("`LogTail.range` handles an empty range, and a range that needs several reads", () => {
    const tail = large(5, 30);
    expect(indexes(tail.range(3, 2))).toEqual([]);
    expect(indexes(tail.range(2, 30))).toEqual(span(2, 30));
  });
});

describe("evicting old entries from memory", () => {
  test("unneeded entries are evicted when they use too much memory, and are then read from storage", () => {
    const tail = new LogTail(store);
    const entries = stageAll(
      tail,
      span(1, 20).map((index) => ({ ...commandEntry(index), size: mebibyte })),
    );
    const read = () => tail.read(1, 20, everything);
    tail.evict(5, 0);
    save(...entries.map((one) => ({ ...one, size: one.data.bytes.length })));
    expect(indexes(read())).toEqual(span(1, 20));
    expect(read().map(({ size }) => size === mebibyte)).toEqual(span(1, 20).map((index) => index > 5));
    tail.evict(20, 0);
    expect(read().filter(({ size }) => size === mebibyte)).toHaveLength(2);
    tail.evict(20, 0);
    expect(read().map(textOf)).toEqual(entries.map(textOf));
  });

  test("entries that every follower has are evicted at once, except the newest", () => {
    const tail = new LogTail(store);
    const entries = inBoth(tail, 1000, 1000);
    const inMemory = () => indexes(tail.read(1, 1000, everything).filter(({ size }) => size === 1000));
    tail.evict(1000, 7);
    expect(inMemory()).toEqual(span(8, 1000));
    tail.evict(300, 1000);
    expect(inMemory(), "what is needed here stays").toEqual(span(301, 1000));
    tail.evict(1000, 3);
    expect(inMemory(), "what a follower has not stays").toEqual(span(301, 1000));
    tail.evict(1000, 1000);
    expect(inMemory()).toEqual(span(745, 1000));
    stageAll(
      tail,
      span(1001, 1003).map((index) => ({ ...commandEntry(index), size: 100_000 })),
    );
    tail.evict(1000, 1000);
    expect(inMemory(), "large ones leave no space for others").toEqual([]);
    expect(tail.read(1, 1000, everything).map(textOf)).toEqual(entries.map(textOf));
  });

  test("`commandIndexAfter` needs no storage read for the last entry that was evicted from memory", () => {
    const tail = new LogTail(store);
    inBoth(tail, 10, 100_000);
    tail.evict(5, 10);
    const asked = vi.spyOn(store, "commandIndexAfter");
    expect(tail.commandIndexAfter(5)).toBe(5);
    expect(asked).not.toHaveBeenCalled();
  });

  test("replaced entries no longer count towards the memory limit", () => {
    const tail = large(0, 20);
    stageAll(
      tail,
      span(2, 9).map((index) => ({ ...commandEntry(index, { term: 2 }), size: mebibyte / 10 })),
    );
    save(...span(1, 9).map((index) => commandEntry(index, { text: "stored" })));
    tail.evict(9, 0);
    expect(tail.read(1, 9, everything).map(textOf)).not.toContain("stored");
  });

  test("evicting thousands of entries leaves the remaining entries at their indexes", {
    tags: "long",
  }, () => {
    const tail = new LogTail(store);
    const entries = inBoth(tail, 5000, 4096);
    for (let needed = 500; needed <= 5000; needed += 500) {
      tail.evict(needed, 0);
      expect(tail.lastIndex).toBe(5000);
      const inMemory = tail.read(1, 5000, everything).filter(({ size }) => size === 4096);
      expect(indexes(inMemory)).toEqual(span(Math.min(needed, 5000 - 512) + 1, 5000));
      expect(inMemory.map(textOf)).toEqual(entries.slice(-inMemory.length).map(textOf));
    }
    stageAll(tail, [commandEntry(4900, { term: 2, text: "again" })]);
    expect(tail.lastIndex).toBe(4900);
    expect(tail.read(4898, 4900, everything).map(textOf)).toEqual([
      ...entries.slice(4897, 4899).map(textOf),
      "again",
    ]);
    expect(tail.commandIndexAfter(4900)).toBe(4900);
  });

  test("evicted entries can still be replaced", () => {
    const tail = large(0, 20);
    save(...span(1, 20).map((index) => commandEntry(index)));
    tail.evict(20, 0);
    tail.stage(commandEntry(3, { term: 2 }), 5);
    expect(tail.lastIndex).toBe(3);
    expect(tail.commandIndexAfter(3)).toBe(3);
    expect(indexes(tail.read(1, 3, everything))).toEqual([1, 2, 3]);
  });
});

describe("clients' commands", () => {
  const mixed = (from: number, to: number) =>
    span(from, to).map((index) =>
      index % 3 === 1
        ? noopEntry(index)
        : commandEntry(index, { ordinal: index - 1 - Math.ceil((index - 1) / 3) }),
    );

  test("client commands are counted and listed across storage and memory", () => {
    save(...mixed(1, 10));
    const tail = new LogTail(store);
    stageAll(tail, mixed(11, 20));
    const commands = span(1, 20).filter((index) => index % 3 !== 1);
    for (let index = 0; index <= 20; index++) {
      const upTo = commands.filter((one) => one <= index);
      expect(tail.commandIndexAfter(index)).toBe(upTo.length);
      for (const limit of [0, 1, 3, 8, everything]) {
        const listed = tail.commandsUpTo(index, limit);
        expect(indexes(listed)).toEqual(limit === 0 ? [] : upTo.slice(-limit));
        for (const { index: at, ordinal } of listed) expect(ordinal).toBe(commands.indexOf(at));
      }
    }
  });

  test("listing commands up to an index beyond the log stops at the last entry", () => {
    const tail = large(2, 4);
    expect(tail.commandIndexAfter(9)).toBe(4);
    expect(indexes(tail.commandsUpTo(9, 2))).toEqual([3, 4]);
  });
});

describe("listing the log", () => {
  test("a log listing is read lazily, in bounded chunks", () => {
    save(...span(1, 3000).map((index) => commandEntry(index)));
    const read = vi.spyOn(store, "read");
    const shown = new LogTail(store).commandsUpTo(3000, everything)[Symbol.iterator]();
    shown.next();
    expect(read.mock.calls).toEqual([[1, 256, expect.any(Number)]]);
    expect(indexes({ [Symbol.iterator]: () => shown })).toEqual(span(2, 3000));
  });

  test("a log listing fails if its entries are replaced, but not if entries are appended", () => {
    save(...span(1, 600).map((index) => commandEntry(index)));
    const tail = new LogTail(store);
    const begin = () => {
      const shown = tail.commandsUpTo(600, everything)[Symbol.iterator]();
      shown.next();
      return { [Symbol.iterator]: () => shown };
    };
    const [first, second] = [begin(), begin()];
    stageAll(tail, [commandEntry(601)]);
    expect(indexes(first)).toHaveLength(599);
    stageAll(tail, [commandEntry(600, { term: 2 })]);
    expect(() => indexes(second)).toThrow(expect.objectContaining({ code: "log-changed" }));
  });
});
