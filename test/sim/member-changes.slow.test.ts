import { expect, test } from "vitest";
import { verifyRecordings } from "../../shared/recording/verify.ts";
import { Recordings } from "../../sim/recordings.ts";
import { runSeed } from "../../sim/run-seed.ts";
import { breakMutant } from "./break-mutant.ts";

test("members come and go under faults, and the recordings are accepted", async () => {
  const recordings = new Recordings(52);
  const { failure, counts } = await runSeed(52, { memberChanges: true, recordings });
  expect(failure).toBeNull();
  expect(counts.map(([what]) => what).join()).toMatch(/members: replaced.*members: told of their removal/);
  expect((await verifyRecordings(recordings.files())).findings).toEqual([]);
});

test.each([
  ["core-learner-counts", "committed-on-quorum", 52],
  ["core-member-swapped", "one-change-at-a-time", 53],
])("%s breaks %s", async (name, invariant, first) => {
  expect(await breakMutant(name, invariant, first, "members")).toMatchObject({ invariant });
});

test("a learner that the clients outrun gets its vote when they stop", async () => {
  expect((await runSeed(3293)).failure).toBeNull();
});

test("a cluster that waits for a lost voter at the first level may refuse locks", async () => {
  expect((await runSeed(1945)).failure).toBeNull();
});
