import { expect, test, vi } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { commandEntry, openLog } from "../../support/virtual/entries.ts";

test.each([
  ["a small log reads its entries once", 10, false],
  ["a large log reads the sizes first, to limit its memory", 1_000_000, true],
])("opening %s", (_, bytes, readsSizes) => {
  const storage = new CrashingStorage();
  const log = openLog(storage);
  storage.transactionSync(() => {
    log.saveHardState({ term: 1, votedFor: null });
    log.append([1, 2, 3, 4, 5].map((index) => commandEntry(index, { text: "x".repeat(bytes) })));
  });
  const exec = vi.spyOn(storage.sql, "exec");
  expect(openLog(storage).lastIndex).toBe(5);
  expect(exec.mock.calls.some(([query]) => query.includes("length(body)"))).toBe(readsSizes);
});
