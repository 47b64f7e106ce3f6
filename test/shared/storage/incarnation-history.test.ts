import { expect, test } from "vitest";
import { IncarnationHistory } from "../../../shared/storage/incarnation-history.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

test("the incarnation history contains the id of every recorded start", () => {
  const storage = new CrashingStorage();
  IncarnationHistory.begin(storage, 1, "r1");
  IncarnationHistory.begin(storage, 2, "r2");
  // Skip boot 3, as if an older release that records no incarnation ids had run in between.
  const last = IncarnationHistory.begin(storage, 4, "r4");
  expect(["r1", "r2", "r4", "r3"].map((run) => last.has(run))).toEqual([true, true, true, false]);
});

test("an incarnation id that was altered on disk is reported as corruption", () => {
  const storage = new CrashingStorage();
  const history = IncarnationHistory.begin(storage, 1, "r1");
  storage.sql.exec("UPDATE raft_runs SET run = 'r7'");
  expect(() => history.has("r0")).toThrow(/table raft_runs, boot=1: /);
});
