import { expect } from "vitest";
import { SNAPSHOT_AFTER_ENTRIES } from "../../../worker/config/defaults.ts";
import { openRecordsEdge, RecordGroup } from "../../support/edge/record-group.ts";
import { test } from "../../support/process/sandbox-test.ts";

test.for([
  ["an object of 200 kB", "Changed", 0],
  ["an object of 1 MB", "Changed", 800],
  ["a state machine of 1 MB", "Replayed", 800],
] as const)(
  "a wakeup of %s reads at most 3,000 rows on average, however many commands came before",
  { timeout: 300_000 },
  async ([, className, padding], { sandbox }) => {
    const group = new RecordGroup(await openRecordsEdge(sandbox), className, 1000, padding);
    await group.fill();
    await group.use(1000);
    let rows = 0;
    for (let sample = 0; sample < 4; sample++) {
      await group.use(110);
      const { constructions, rowsRead } = await group.wake();
      expect(constructions).toBe(3);
      rows += rowsRead;
    }
    expect(rows / 4).toBeLessThanOrEqual(3000);
  },
);

test("a wakeup of an object of 1 MB reads at most 3,000 rows just before its next snapshot", {
  timeout: 300_000,
}, async ({ sandbox }) => {
  const group = new RecordGroup(await openRecordsEdge(sandbox), "Changed", 1000, 800);
  await group.fill();
  await group.use(1000);
  await group.use(SNAPSHOT_AFTER_ENTRIES - 4);
  expect((await group.wake()).rowsRead).toBeLessThanOrEqual(3000);
});
