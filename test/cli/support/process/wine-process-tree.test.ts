import { expect, test } from "vitest";
import { wineProcessTree } from "../../../../cli/support/process/wine-process-tree.ts";

/** Processes 48 and 68 have outlived their parents, whose ids were then reused. */
const LISTING = [
  "ParentProcessID ProcessID",
  "40              48",
  "264             68",
  "48              100",
  "0               344",
  "344             40",
  "40              264",
  "264             32",
  "344             408",
].join("\r\n");

test("a process tree under Wine excludes older processes whose parent's id was reused", () => {
  expect(wineProcessTree(40, LISTING)).toEqual([40, 264, 32]);
});

test("a process tree under Wine is only its root if wmic prints nothing", () => {
  expect(wineProcessTree(40, "")).toEqual([40]);
});
