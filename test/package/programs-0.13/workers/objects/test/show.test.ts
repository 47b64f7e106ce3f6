// test/show.test.ts
import { expect, onTestFinished, test, vi } from "vitest";
import { shows } from "../src/shows.ts";

test("a hold expires after ten minutes", async () => {
  await shows.getByName("friday").hold("1A");
  vi.setSystemTime(Date.now() + 600_000);
  onTestFinished(() => void vi.useRealTimers());
  await shows.runAlarm("friday");
  expect(await shows.getByName("friday").held()).toEqual([]);
});
