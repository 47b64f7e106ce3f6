import { expect, test } from "vitest";
import { runScenario } from "../../../sim/run-seed.ts";

test("mirrors follow the changes through faults, and a seed repeats its run", { tags: "long" }, async () => {
  const result = await runScenario("changes", 23);
  expect(result.failure).toBeNull();
  const counts = Object.fromEntries(result.counts);
  for (const what of ["answers with changes", "changes from another node", "keys deleted in mirrors"])
    expect(counts[`changes: ${what}`], what).toBeGreaterThan(0);
  expect(await runScenario("changes", 23)).toEqual(result);
});
