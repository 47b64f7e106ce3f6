import { expect, test } from "vitest";
import { recordInstalledSnapshot } from "../../../shared/storage/install-snapshot.ts";
import { readHardState } from "../../../shared/storage/meta.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { openLog } from "../../support/virtual/entries.ts";

test.each([
  ["an earlier term keeps the term and the vote", 4, { term: 5, votedFor: "B" }],
  ["the current term keeps the vote", 5, { term: 5, votedFor: "B" }],
  ["a later term begins that term without a vote", 6, { term: 6, votedFor: null }],
])("installing a snapshot of %s", (_, term, expected) => {
  const storage = new CrashingStorage();
  const log = openLog(storage);
  storage.transactionSync(() => {
    log.saveHardState({ term: 5, votedFor: "B" });
    recordInstalledSnapshot(storage.sql, { start: log.start, index: 10, term, clusterId: "cluster" });
  });
  expect(readHardState(storage.sql)).toEqual(expected);
});
