import { describe, expect, test, vi } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { crc32c } from "../../../../shared/storage/crc32c.ts";
import { encodeTransaction, TRANSACTION_SCHEMA } from "../../../../shared/store/commands/transaction.ts";
import { BatchIndex } from "../../../../shared/store/tables/batch-index.ts";
import { GenerationalCache } from "../../../../shared/store/tables/generational-cache.ts";
import { countReads } from "../lists/support.ts";
import { Bench, del, put, utf8 } from "../support.ts";

const BATCHES = 6;
const KEYS = [...Array(60).keys()];
const BYTES = 1000;
const keyOf = (batch: number, at: number) => `${batch}/${String(at).padStart(2, "0")}`;
const valueFor = (key: string) => utf8(key.padEnd(BYTES, key));

function transact(bench: Bench, puts: [string, Uint8Array][]): void {
  const steps = puts.map(([key, value]) => ({
    verb: "set" as const,
    key,
    value,
    flags: 0,
    index: 0,
    session: "",
  }));
  bench.execute({ schema: TRANSACTION_SCHEMA, bytes: encodeTransaction(steps) });
}

function operate(bench: Bench, puts: [string, Uint8Array][]): void {
  bench.operations(puts.map(([key, value]) => put(key, value)));
}

/** Reads a key of each batch, which indexes them all, and evicts the bodies of all but the last two. */
function touchAll({ store }: Bench): void {
  for (let batch = 0; batch < BATCHES; batch++) for (const at of KEYS.slice(-5)) store.get(keyOf(batch, at));
}

describe.each([
  ["batches", operate],
  ["transactions", transact],
])("in a store of %s that exceeds the cache", (_, write) => {
  function filled(value = valueFor, batchCacheBytes = 1 << 20): Bench {
    const bench = new Bench({ cachedBytes: 0, batchCacheBytes }).atClusterVersion(
      CLUSTER_VERSION_WITH_TRIMMING,
    );
    for (let batch = 0; batch < BATCHES; batch++)
      write(
        bench,
        KEYS.map((at) => [keyOf(batch, at), value(keyOf(batch, at))]),
      );
    bench.flush();
    bench.crash();
    touchAll(bench);
    return bench;
  }

  test("a get or a list of one key fetches only its value, once, and returns a copy", () => {
    const { store, storage } = filled();
    const read = countReads(storage.sql);
    for (let round = 0; round < 2; round++) {
      const values = [store.get("0/07")!.value, store.list("1/08")[0]!.value];
      expect(values).toEqual([valueFor("0/07"), valueFor("1/08")]);
      for (const value of values) value.fill(0);
      expect(read.bytes).toBe(2 * BYTES);
    }
  });

  test("two readers of consecutive keys soon read their batches whole", () => {
    const { store, storage } = filled();
    const read = countReads(storage.sql);
    for (const key of KEYS.flatMap((at) => [keyOf(0, at), keyOf(1, at)]))
      expect(store.get(key)!.value).toEqual(valueFor(key));
    expect(read.statements).toBeLessThan(9);
  });

  test("few indexes are built if they do not fit their cache", () => {
    const { store } = filled(valueFor, 1);
    const sets = vi.spyOn(GenerationalCache.prototype, "set");
    for (const at of KEYS) store.get(keyOf(at % BATCHES, at));
    const built = new Set(
      sets.mock.calls.map(([, item]) => item).filter((item) => item instanceof BatchIndex),
    );
    expect(built.size).toBeGreaterThan(2);
    expect(built.size).toBeLessThan(10);
  });

  test("a put of another value reads nothing, and a put of the same value keeps the key's index", () => {
    const bench = filled();
    const read = countReads(bench.storage.sql);
    write(bench, [["0/07", valueFor("other")]]);
    expect(read.bytes).toBe(0);
    write(bench, [["1/07", valueFor("1/07")]]);
    expect(read.bytes).toBe(BYTES);
    expect(["0/07", "1/07"].map((key) => bench.store.get(key)!.modifyRevision)).toEqual([BATCHES + 1, 2]);
  });

  test.each([0, 499, BYTES - 1])("a flipped bit in byte %i of a value is never served", (byte) => {
    const { store, storage } = filled();
    const body = Buffer.from(
      storage.sql.exec<{ body: ArrayBuffer }>("SELECT body FROM entries WHERE idx = 1").one().body,
    );
    body[body.indexOf(valueFor("0/07")) + byte]! ^= 1 << (byte % 8);
    storage.sql.exec("UPDATE entries SET body = ? WHERE idx = 1", body);
    expect(store.get("0/08")!.value).toEqual(valueFor("0/08"));
    expect(() => store.get("0/07")).toThrow(/damaged: table entries, idx=1/);
  });

  test("a trimmed batch is indexed again", () => {
    const bench = filled();
    bench.operations(KEYS.slice(5, 50).map((at) => del(keyOf(0, at))));
    for (let step = 0; step < 50; step++) bench.compact();
    const read = countReads(bench.storage.sql);
    expect(bench.store.get("0/01")!.value).toEqual(valueFor("0/01"));
    expect(read.bytes).toBe(4 + 15 * (8 + BYTES));
    touchAll(bench);
    read.bytes = 0;
    expect(bench.store.get("0/51")!.value).toEqual(valueFor("0/51"));
    expect(read.bytes).toBe(BYTES);
  });

  test("a put of another value with the same checksum takes effect", () => {
    // All byte strings that end with their own CRC have the same CRC.
    const sealed = (key: string) => {
      const value = valueFor(key);
      new DataView(value.buffer).setUint32(BYTES - 4, crc32c(value, 0, 0, BYTES - 4), true);
      return value;
    };
    expect(crc32c(sealed("other"))).toBe(crc32c(sealed("0/07")));
    const bench = filled(sealed);
    write(bench, [["0/07", sealed("other")]]);
    expect(bench.store.get("0/07")!.value).toEqual(sealed("other"));
  });
});
