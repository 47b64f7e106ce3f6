import { expect, test } from "vitest";
import { readScenarioList, SCENARIO_NAMES } from "../../../../cli/lab/evidence/scenario-list.ts";

test.each([
  ["1-3", [1, 2, 3]],
  ["restart, 2,Normal Election", [1, 2, 10]],
  ["1 2 old_log", [1, 2, 9]],
  ["-old-log,-10", [1, 2, 3, 4, 5, 6, 7, 8, 11, 12]],
  ["9-10,log-rules", [9, 10, 12]],
  ["1-4,-Leader failure", [1, 2, 4]],
])("`lab --scenarios` with the value %j selects the scenarios %j", (list, numbers) => {
  expect(readScenarioList(list).map((name) => SCENARIO_NAMES.indexOf(name) + 1)).toEqual(numbers);
});

test.each(["", ",", "0", "13", "5-3", "votes", "1,-1"])(
  "--scenarios %j is rejected with a list of the valid names",
  (list) => {
    expect(() => readScenarioList(list)).toThrow(/--scenarios .*9 old-log/);
  },
);
