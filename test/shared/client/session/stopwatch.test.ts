import { afterEach, expect, test, vi } from "vitest";
import { stopwatch } from "../../../../shared/client/session/renewal.ts";

afterEach(() => void vi.restoreAllMocks());

test("a lock's age keeps increasing if `Date.now` and `performance.now` go back, as they can in a Cloudflare Worker", () => {
  let now = 10_000_000;
  vi.spyOn(Date, "now").mockImplementation(() => now);
  vi.spyOn(performance, "now").mockImplementation(() => now);
  const ageMs = stopwatch();
  const ages = [250, -3_600_000, 250, 250].map((byMs) => {
    now += byMs;
    return ageMs();
  });
  expect(ages).toEqual([250, 250, 500, 750]);
});
