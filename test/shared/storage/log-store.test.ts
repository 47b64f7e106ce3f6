import { describe, expect, it } from "vitest";
import { InvariantViolation } from "../../../shared/errors.ts";
import type { LogEntry, UncountedEntry } from "../../../shared/storage/entry.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { readMeta } from "../../../shared/storage/meta.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { command, configurationEntry, noop } from "./entries.ts";

const A = { id: "A", mintStoreId: () => "store-1" };

/** A store whose term is high enough for every entry of these tests. */
function openA(storage = new CrashingStorage()): { storage: CrashingStorage; log: LogStore } {
  const log = LogStore.open(storage, A);
  if (log.hardState.term === 0) storage.transactionSync(() => log.saveHardState({ term: 9, votedFor: "A" }));
  return { storage, log };
}

function append({ storage, log }: { storage: CrashingStorage; log: LogStore }, ...entries: UncountedEntry[]) {
  return storage.transactionSync(() => log.append(entries));
}

/** Reopens the storage, as after a process restart that loses no data. */
function reopen(storage: CrashingStorage): { storage: CrashingStorage; log: LogStore } {
  return openA(storage.crash(() => 1, "all"));
}

function commandIndexes(entries: readonly LogEntry[]): number[] {
  return entries.map((entry) => entry.ordinal);
}

function expectRefused(attempt: () => unknown, rule: string): void {
  expect(attempt).toThrow(InvariantViolation);
  expect(attempt).toThrow(rule);
}

describe("LogStore.open", () => {
  it("`LogStore.open` creates an empty store with a new store id", () => {
    const log = LogStore.open(new CrashingStorage(), A);
    expect(log).toMatchObject({ id: "A", storeId: "store-1", boot: 1, clusterId: null });
    expect(log).toMatchObject({ lastIndex: 0, lastTime: 0, applied: 0, runs: [], configurations: [] });
    expect(log.hardState).toEqual({ term: 0, votedFor: null });
  });

  it("reopening a LogStore restores its content, keeps its store id and increments its boot number", () => {
    const first = openA();
    const entries = [
      noop(1, 1),
      configurationEntry(2, 1, "c1"),
      command(3, 1),
      noop(4, 3),
      command(5, 3, new Uint8Array([0, 255, 10])),
      configurationEntry(6, 4, "c1"),
    ];
    const written = append(first, ...entries);
    first.storage.transactionSync(() => {
      first.log.saveHardState({ term: 12, votedFor: null });
      first.log.saveApplied(3);
      first.log.bindCluster("c1");
    });
    const storage = first.storage.crash(() => 1, "all");
    const log = LogStore.open(storage, { id: "A", mintStoreId: () => "store-2" });

    expect(log).toMatchObject({ id: "A", storeId: "store-1", boot: 2, clusterId: "c1" });
    expect(log).toMatchObject({ lastIndex: 6, lastTime: entries[5]!.data.time, applied: 3 });
    expect(log.hardState).toEqual({ term: 12, votedFor: null });
    expect(log.runs).toEqual([
      { term: 1, first: 1 },
      { term: 3, first: 4 },
      { term: 4, first: 6 },
    ]);
    expect(log.configurations.map(({ index }) => index)).toEqual([2, 6]);
    expect(log.configurations[0]!.configuration).toEqual(entries[1]!.configuration);
    const stored = written.map((entry) => ({ ...entry, size: entry.data.bytes.length }));
    expect(log.read(1, 6, Number.POSITIVE_INFINITY)).toEqual(stored);
    expect(LogStore.open(storage, A).boot).toBe(3);
  });

  it("`LogStore.open` refuses another node's storage, and explains how to fix that", () => {
    const { storage } = openA();
    const before = dump(storage);
    const attempt = () => LogStore.open(storage, { id: "B", mintStoreId: () => "store-2" });
    expect(attempt).toThrow(expect.objectContaining({ code: "wrong-node" }));
    expect(attempt).toThrow(/belongs to node A, not to node B.*--id A.*--data-dir/);
    expect(dump(storage)).toEqual(before);
  });

  it("`LogStore.open` refuses the tables of a newer release", () => {
    const { storage } = openA();
    storage.sql.exec("UPDATE meta SET value = 10, checksum = 0 WHERE key = 'schemaVersion'");
    storage.sql.exec("ALTER TABLE entries ADD COLUMN surprise");
    const before = dump(storage);
    const attempt = () => LogStore.open(storage, A);
    expect(attempt).toThrow(expect.objectContaining({ code: "storage-too-new" }));
    expect(attempt).toThrow(/newer Raft Lite \(schema 10.*Run the newer version/);
    expect(dump(storage)).toEqual(before);
  });

  it("`LogStore.open` refuses tables from before release 0.1", () => {
    const { storage } = openA();
    storage.sql.exec("UPDATE meta SET value = 1, checksum = 0 WHERE key = 'schemaVersion'");
    expect(() => LogStore.open(storage, A)).toThrow(/written before the first release \(schema 1\)/);
  });

  it("raising the cluster version also raises the schema version, so that older releases refuse the storage", () => {
    const opened = openA();
    const version = () => readMeta(opened.storage.sql).schemaVersion;
    append(opened, configurationEntry(1, 1, "c1"));
    expect(version()).toBe(2);
    append(opened, configurationEntry(2, 1, "c1", 2));
    expect(version()).toBe(3);
    const { storage, log } = reopen(opened.storage);
    expect(readMeta(storage.sql).schemaVersion).toBe(3);
    expect(log.configurations.map(({ configuration }) => configuration.level)).toEqual([undefined, 2]);
  });

  it("`LogStore.open` leaves unrelated tables untouched", () => {
    const storage = new CrashingStorage();
    storage.sql.exec("CREATE TABLE kv (k, v); INSERT INTO kv VALUES (1, 2)");
    LogStore.open(storage, A);
    expect(storage.sql.exec("SELECT * FROM kv").toArray()).toEqual([{ k: 1, v: 2 }]);
  });

  it("`LogStore.opening` reads the log incrementally, and increments the boot number only at the end", {
    tags: "long",
  }, () => {
    const { storage, log } = openA();
    for (let first = 1; first <= 3000; first += 500) {
      const entries = Array.from({ length: 500 }, (_, offset) => command(first + offset, 1));
      storage.transactionSync(() => log.append(entries));
    }
    const before = dump(storage);
    const opening = LogStore.opening(storage, A);
    let steps = 0;
    let step = opening.next();
    for (; !step.done; step = opening.next()) {
      expect(dump(storage)).toEqual(before);
      steps++;
    }
    expect(steps).toBeGreaterThanOrEqual(6);
    expect(step.value).toMatchObject({ lastIndex: 3000, boot: 2 });
  });

  it("`LogStore.open` reads a log of many pages with both large and small entries", { tags: "long" }, () => {
    const { storage, log } = openA();
    const large = new Uint8Array(3_000_000).fill(7);
    for (let first = 1; first <= 3000; first += 500) {
      const entries = Array.from({ length: 500 }, (_, offset) => command(first + offset, 1));
      storage.transactionSync(() => log.append(entries));
    }
    storage.transactionSync(() => log.append([3001, 3002, 3003].map((index) => command(index, 2, large))));
    const found = reopen(storage).log;
    expect(found.lastIndex).toBe(3003);
    expect(found.read(1, 3003, Number.POSITIVE_INFINITY)).toHaveLength(3003);
    expect(commandIndexes(found.read(2999, 3003, 3_000_050))).toEqual([2998, 2999, 3000]);
  });
});

describe("LogStore.append", () => {
  it("an entry's `ordinal` is its position among client commands, and does not count other log entries", () => {
    const { log, storage } = openA();
    const written = append(
      { storage, log },
      noop(1, 1),
      command(2, 1),
      noop(3, 2),
      command(4, 2),
      command(5, 2),
    );
    expect(commandIndexes(written)).toEqual([0, 0, 1, 1, 2]);
    expect(append({ storage, log }, command(6, 2))[0]!.ordinal).toBe(3);
    expect([0, 1, 2, 3, 4, 5, 6].map((index) => log.commandIndexAfter(index))).toEqual([0, 0, 1, 1, 2, 3, 4]);
  });

  it("`append` replaces all entries from its first index on", () => {
    const at = openA();
    append(at, noop(1, 1), command(2, 1), configurationEntry(3, 1, "c"), command(4, 2), command(5, 2));
    const [replaced] = append(at, command(3, 4, "SET y=1"));
    expect(replaced!.ordinal).toBe(1);
    for (const find of [() => at, () => reopen(at.storage)]) {
      const { log } = find();
      expect(log.lastIndex).toBe(3);
      expect(log.configurations).toEqual([]);
      expect(log.runs).toEqual([
        { term: 1, first: 1 },
        { term: 4, first: 3 },
      ]);
      expect(log.commandIndexAfter(3)).toBe(2);
      expect(new TextDecoder().decode(log.read(3, 3, 0)[0]!.data.bytes)).toBe("SET y=1");
    }
  });

  it("`append` at index 1 replaces the whole log", () => {
    const at = openA();
    append(at, command(1, 1), command(2, 1));
    append(at, noop(1, 2));
    const { log } = reopen(at.storage);
    expect(log).toMatchObject({ lastIndex: 1, runs: [{ term: 2, first: 1 }] });
    expect(log.commandIndexAfter(1)).toBe(0);
  });

  it("`append` stores a configuration as the JSON body of its entry", () => {
    const at = openA();
    const [entry] = append(at, configurationEntry(1, 1, "c1"));
    expect(JSON.parse(new TextDecoder().decode(entry!.data.bytes))).toEqual(entry!.configuration);
    const body = at.storage.sql.exec<{ body: ArrayBuffer }>("SELECT body FROM entries").one().body;
    expect([...new Uint8Array(body)]).toEqual([...entry!.data.bytes]);
  });

  it("`append` stores exactly the payload's bytes, even from a view into a larger buffer", () => {
    const at = openA();
    const buffer = new Uint8Array([9, 9, 1, 2, 3, 9]);
    append(at, command(1, 1, buffer.subarray(2, 5)));
    const body = at.storage.sql.exec<{ body: ArrayBuffer }>("SELECT body FROM entries").one().body;
    expect([...new Uint8Array(body)]).toEqual([1, 2, 3]);
  });

  it("`append` rejects a gap, a decreasing term, a term that is not stored, and a fractional number", () => {
    const at = openA();
    append(at, command(1, 5));
    expectRefused(() => append(at, command(3, 5)), "the log has no gaps");
    expectRefused(() => append(at, command(0, 5)), "the log has no gaps");
    expectRefused(() => append(at, command(2, 4)), "terms and indexes increase");
    expectRefused(() => append(at, command(2, 10)), "a term is stored before its entries");
    const broken = command(2, 5);
    expectRefused(
      () => append(at, { ...broken, data: { ...broken.data, time: 0.5 } }),
      "entry fields are integers",
    );
    const skipping = openA();
    expectRefused(() => append(skipping, command(1, 1), command(3, 1)), "terms and indexes increase");
  });

  it("`append` refuses to overwrite an applied entry", () => {
    const at = openA();
    append(at, command(1, 1), command(2, 1), command(3, 1));
    at.storage.transactionSync(() => at.log.saveApplied(2));
    expectRefused(() => append(at, command(2, 3)), "applied entries never change");
    append(at, command(3, 3));
    expect(reopen(at.storage).log.termAt(3)).toBe(3);
  });

  it("`append` with no entries does nothing", () => {
    const at = openA();
    expect(append(at)).toEqual([]);
    expect(at.log.lastIndex).toBe(0);
  });
});

describe("LogStore reads", () => {
  it("`LogStore.read` respects its byte limit, but returns at least one entry", () => {
    const at = openA();
    const bytes = (index: number) => new Uint8Array(index * 10);
    append(at, ...[1, 2, 3, 4, 5].map((index) => command(index, 1, bytes(index))));
    const lengths = (maxBytes: number) => at.log.read(2, 5, maxBytes).map((entry) => entry.index);
    expect(lengths(0)).toEqual([2]);
    expect(lengths(49)).toEqual([2]);
    expect(lengths(50)).toEqual([2, 3]);
    expect(lengths(89)).toEqual([2, 3]);
    expect(lengths(90)).toEqual([2, 3, 4]);
    expect(lengths(1_000_000)).toEqual([2, 3, 4, 5]);
    expectRefused(() => at.log.read(5, 6, 10), "reads stay within the log");
    expectRefused(() => at.log.read(0, 1, 10), "reads stay within the log");
    expectRefused(() => at.log.read(3, 2, 10), "reads stay within the log");
  });

  it("`commandsUpTo` returns the newest commands up to an index", () => {
    const at = openA();
    append(at, noop(1, 1), command(2, 1), command(3, 1), noop(4, 2), command(5, 2), noop(6, 3));
    const found = (index: number, limit: number) =>
      at.log.commandsUpTo(index, limit).map((entry) => entry.index);
    expect(found(6, 100)).toEqual([2, 3, 5]);
    expect(found(6, 2)).toEqual([3, 5]);
    expect(found(4, Number.POSITIVE_INFINITY)).toEqual([2, 3]);
    expect(found(1, 5)).toEqual([]);
    expect(found(0, 5)).toEqual([]);
    expect(found(6, 0)).toEqual([]);
    expect(commandIndexes(at.log.commandsUpTo(6, 2))).toEqual([1, 2]);
  });

  it("`termAt` returns the term of every entry, and throws beyond the log", () => {
    const at = openA();
    append(at, noop(1, 1), command(2, 1), noop(3, 4), noop(4, 5), command(5, 5));
    expect([0, 1, 2, 3, 4, 5].map((index) => at.log.termAt(index))).toEqual([0, 1, 1, 4, 5, 5]);
    expectRefused(() => at.log.termAt(6), "a term is looked up only within the log");
  });
});

describe("LogStore invariants", () => {
  it("`saveHardState` allows one vote per term, and no decreasing term", () => {
    const storage = new CrashingStorage();
    const log = LogStore.open(storage, A);
    const save = (term: number, votedFor: string | null) =>
      storage.transactionSync(() => log.saveHardState({ term, votedFor }));
    save(3, null);
    save(3, "B");
    save(3, "B");
    expectRefused(() => save(3, "C"), "at most one vote per term");
    expectRefused(() => save(3, null), "at most one vote per term");
    expectRefused(() => save(2, "C"), "the term never decreases");
    save(4, "C");
    expect(LogStore.open(storage, A).hardState).toEqual({ term: 4, votedFor: "C" });
  });

  it("`saveApplied` rejects an index that decreases or lies beyond the log", () => {
    const at = openA();
    append(at, command(1, 1), command(2, 1));
    const save = (index: number) => at.storage.transactionSync(() => at.log.saveApplied(index));
    save(1);
    expectRefused(() => save(0), "the applied index increases");
    expectRefused(() => save(3), "the applied index increases");
    save(2);
    expect(reopen(at.storage).log.applied).toBe(2);
  });

  it("`bindCluster` rejects a second, different cluster id", () => {
    const at = openA();
    const bind = (clusterId: string) => at.storage.transactionSync(() => at.log.bindCluster(clusterId));
    bind("c1");
    bind("c1");
    expectRefused(() => bind("c2"), "a store belongs to one cluster");
    expect(reopen(at.storage).log.clusterId).toBe("c1");
  });

  it("a failed transaction leaves nothing in the LogStore", () => {
    const at = openA();
    append(at, command(1, 1));
    const attempt = () =>
      at.storage.transactionSync(() => {
        at.log.saveHardState({ term: 20, votedFor: "B" });
        at.log.append([command(1, 20), command(2, 20)]);
        throw new Error("no");
      });
    expect(attempt).toThrow("no");
    const { log } = reopen(at.storage);
    expect(log.hardState).toEqual({ term: 9, votedFor: "A" });
    expect(log.runs).toEqual([{ term: 1, first: 1 }]);
  });
});

function dump({ sql }: CrashingStorage): unknown {
  return ["meta", "hard_state", "entries"].map((table) => sql.exec(`SELECT * FROM ${table}`).toArray());
}
