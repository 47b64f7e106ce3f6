import { expect, test } from "vitest";
import { runSeed } from "../../sim/run-seed.ts";

/** What happens to whole data directories does happen, and what is promised for it is kept. */

test.each([
  ["lost disks, while founding", 28],
  ["lost disks, later", 7],
  ["fault: wiped disk, while founding", 121],
  ["fault: wiped disk, later", 71],
  ["fault: restored copy, later", 62],
  ["fault: clone, later", 59],
])("%s: nothing acknowledged is lost", async (what, seed) => {
  const { failure, counts } = await runSeed(seed, { memberChanges: false, locks: false });
  expect(failure).toBeNull();
  expect(new Map(counts).get(what)).toBeGreaterThan(0);
});
