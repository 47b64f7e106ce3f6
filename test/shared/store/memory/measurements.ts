import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import type { KeySpaceLimits } from "../../../../shared/store/memory/key-cache.ts";
import { Bench, commandEntry, TestStorage, utf8 } from "../support.ts";
import { filled } from "./filled-store.ts";

/** Measures the memory of stores. These functions need `--expose-gc`: call them through `measure`. */

function liveMemory(): NodeJS.MemoryUsage {
  // Collect twice: buffers are freed in the background, and the second collection waits for that.
  gc!();
  gc!();
  return process.memoryUsage();
}

function liveBytes(): number {
  const { heapUsed, arrayBuffers } = liveMemory();
  return heapUsed + arrayBuffers;
}

export const measurements = {
  /** The bytes that closing frees, for each of 15 stores of 8,000 keys that have listed them and dropped their caches. */
  bytesFreedByClosing(limits: Partial<KeySpaceLimits>): number[] {
    const bench = filled(8000, limits);
    bench.flush();
    const stores = Array.from({ length: 15 }, () => {
      bench.crash();
      bench.store.list("");
      bench.store.dropCaches();
      return bench.store;
    });
    let before = liveBytes();
    return stores.map((store) => {
      store.close();
      const after = liveBytes();
      const bytes = before - after;
      before = after;
      return bytes;
    });
  },

  /** The bytes of buffers that a store with one key allocates. */
  bufferBytesPerStore(): number {
    const before = liveMemory().arrayBuffers;
    const benches = Array.from({ length: 100 }, () => {
      const bench = new Bench();
      bench.command("SET key=value");
      bench.flush();
      return bench;
    });
    return (liveMemory().arrayBuffers - before) / benches.length;
  },

  /** The bytes by which the heap grows while a store applies 400 commands of 100 kB each. */
  heapGrowthByLongCommands(): number {
    const storage = new TestStorage();
    const store = new KeyValueStore();
    store.open(storage, 0);
    const change = (index: number): void => {
      // Use a long key, because JavaScript engines copy a short substring, but a long substring retains the whole string.
      store.apply(
        commandEntry(index, TEXT_SCHEMA, utf8(`SET a-name-that-is-long/${index}=${"v".repeat(100_000)}`)),
      );
      storage.transactionSync(() => store.flush());
    };
    change(1);
    const before = liveMemory().heapUsed;
    for (let index = 2; index <= 400; index++) change(index);
    const growth = liveMemory().heapUsed - before;
    // Use the store after the collection, which could otherwise free it.
    store.close();
    return growth;
  },
};
