import { expect, test } from "vitest";
import { isNodeId, nextNodeId } from "../../../../cli/ec2/plan/names.ts";

test.each([
  [["A", "B", "C"], "D"],
  [["A", "D", "C"], "E"],
  [["Y", "Z", "X"], "A1"],
  [["Z", "A1"], "B1"],
  [["Z1", "Z"], "A2"],
])("with the node ids %j in use, the next id is %s", (used, next) => {
  expect(nextNodeId(used)).toBe(next);
  expect(isNodeId(next)).toBe(true);
});
