import { expect, test } from "vitest";
import { measure } from "./measure.ts";

test("a cached key does not retain the text of its command in memory", { tags: "long" }, () => {
  // The commands total 40 MB, so retaining their text would exceed this limit.
  expect(measure("heapGrowthByLongCommands")).toBeLessThan(10_000_000);
});
