import { expect, onTestFinished, test, vi } from "vitest";
import { repair, undoRepair } from "../src/repair.ts";
import { shows } from "../src/shows.ts";

test("a show is restored from its backup, and the restore is undone", async () => {
  const friday = shows.getByName("friday");
  await friday.hold("1A");
  const key = await shows.backUp("friday");
  expect(await shows.backups("friday")).toContainEqual(expect.objectContaining({ key, isUndo: false }));
  for await (const name of shows.backedUp()) expect(name).toBe("friday");

  vi.setSystemTime(Date.now() + 60_000);
  onTestFinished(() => void vi.useRealTimers());
  const damagedAt = new Date();
  await friday.hold("2B");
  const undo = await repair(damagedAt);
  expect(await friday.held()).toEqual(["1A"]);
  await undoRepair(undo!);
  expect(await friday.held()).toEqual(["1A", "2B"]);
});
