import { expect, test } from "vitest";
import { IncarnationHistory } from "../../../shared/storage/incarnation-history.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

test("the incarnation history contains the id of every recorded start", () => {
  const storage = new CrashingStorage();
  IncarnationHistory.begin(storage, 1, "r1");
  IncarnationHistory.begin(storage, 2, "r2");
  // A release that keeps no ids has counted a start in between.
  const last = IncarnationHistory.begin(storage, 4, "r4");
  expect(["r1", "r2", "r4", "r3"].map((run) => last.has(run))).toEqual([true, true, true, false]);
});

test("a start whose id was changed on the disk is reported as damage", () => {
  const storage = new CrashingStorage();
  const history = IncarnationHistory.begin(storage, 1, "r1");
  storage.sql.exec("UPDATE raft_runs SET run = 'r7'");
  expect(() => history.has("r0")).toThrow(/table raft_runs, boot=1: /);
});
