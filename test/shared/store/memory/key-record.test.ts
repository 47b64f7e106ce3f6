import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { commandEntry, TestStorage, utf8 } from "../support.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

test("a cached key does not retain the text of its command in memory", () => {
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
  collectGarbage();
  const before = process.memoryUsage().heapUsed;
  for (let index = 2; index <= 400; index++) change(index);
  collectGarbage();
  // The commands totalled 40 MB, so retaining their text would exceed this limit.
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(10_000_000);
});
