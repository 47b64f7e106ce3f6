import { expect, test } from "vitest";
import { mayComeFromLoad } from "../../../../cli/lab/class/load-doubt.ts";
import type { LabResult } from "../../../../cli/lab/report/result.ts";

const result = (fields: object): LabResult =>
  ({ notes: [], scenarios: [], ...fields }) as unknown as LabResult;

test.each([
  ["node A exited at 0.1 s (exit code 2): python3: can't open file 'node.py'", false],
  ["node A exited at 0.1 s (exit code 0) without a word", false],
  ["nothing failed, but the lab could not follow a write to the nodes", false],
  ["node A does not answer GET /status within 24.0 s: HTTP 500", false],
  ["node A does not answer GET /status within 24.0 s: no answer", true],
  ["node A exited at 3.0 s (SIGKILL) without a word", true],
])('for a program not judged because "%s", mayComeFromLoad returns %s', (summary, expected) => {
  expect(mayComeFromLoad(result({ verdict: "not judged", summary }))).toBe(expected);
});

test.each([
  ["elects-leader", "no leader within 12.0 s", null, true],
  ["elects-leader", "no leader within 12.0 s", "A printed: NameError: name 'timeout' is not defined", false],
  ["answers", "node B exited at 4.0 s (exit code 1): KeyError: 'op'", null, false],
  ["answers", "node B exited at 4.0 s (exit code 1): TimeoutError: timed out", null, true],
  ["one-leader", "two leaders in term 2", null, false],
])("for the failure %s (%s; %s), mayComeFromLoad returns %s", (code, evidence, cause, expected) => {
  const scenarios = [{ failure: { code, evidence, cause } }];
  expect(mayComeFromLoad(result({ verdict: "failed", scenarios }))).toBe(expected);
});

test("machine load may explain a lab run that hangs, but not a failure to write the report", () => {
  expect(mayComeFromLoad("The lab was stopped, because it had no result after 900 s.")).toBe(true);
  expect(mayComeFromLoad("The lab ended without a result (exit code 1): cannot write the report")).toBe(
    false,
  );
});
