import { expect, test, vi } from "vitest";
import { Bench } from "../support.ts";
import { measure } from "./measure.ts";

/** Tests the memory use of small stores. With Raft groups, thousands of stores share one isolate. */

test("a store with one key allocates less than 8 kB of buffers", { tags: "long" }, () => {
  expect(measure("bufferBytesPerStore")).toBeLessThan(8000);
});

test("the cache of values keeps to its limit, and is empty after dropCaches", () => {
  const bench = new Bench({ cachedBytes: 256 << 10 });
  const keys = Array.from({ length: 40 }, (_, number) => `key${number}`);
  for (const key of keys) bench.command(`SET ${key}=${"v".repeat(50_000)}`);
  bench.flush();
  const exec = vi.spyOn(bench.storage.sql, "exec");
  const isCached = (key: string) => {
    exec.mockClear();
    expect(bench.store.get(key)?.value).toHaveLength(50_000);
    return exec.mock.calls.length === 0;
  };
  expect(keys.filter(isCached)).toEqual([]);
  expect(isCached("key39")).toBe(true);
  // The sixth most recent value has been evicted, because six values exceed the cache limit.
  expect(isCached("key34")).toBe(false);
  expect(isCached("key34")).toBe(true);
  bench.store.dropCaches();
  expect(isCached("key34")).toBe(false);
});
