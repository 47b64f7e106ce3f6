import { expect, test } from "vitest";
import { LabFindings } from "../../../../cli/lab/cluster/findings.ts";
import type { Failure, LabResult } from "../../../../cli/lab/cluster/result.ts";
import {
  firmFaultsOf,
  fitsLoad,
  mayComeFromLoad,
  withDoubt,
} from "../../../../cli/lab/failures/load-doubt.ts";

const result = (fields: object): LabResult =>
  ({ notes: [], scenarios: [], ...fields }) as unknown as LabResult;

test.each([
  ["exit", "(exit code 2): python3: can't open file 'node.py'", false],
  ["exit", "(exit code 0)", false],
  ["wrong-answer", "HTTP 500", false],
  ["silence", "no response", true],
  ["exit", "(SIGKILL)", true],
] as const)(
  "a lab run left without a verdict by a node's failure (%s: %s) may be due to machine overload: %s",
  (symptom, why, expected) => {
    const findings = new LabFindings();
    findings.unseen = { why, symptom, node: "A" };
    expect(mayComeFromLoad(result({ verdict: "not judged" }), findings)).toBe(expected);
  },
);

test.each([
  ["held", false, false],
  ["left out", false, true],
  ["left out", true, false],
])(
  "a lab run without a verdict (scenario result: %s, lab stopped writing: %s) may be due to machine overload: %s",
  (end, givenUp, expected) => {
    const findings = new LabFindings();
    findings.hasGivenUpWrites = givenUp;
    expect(mayComeFromLoad(result({ verdict: "not judged", scenarios: [{ result: end }] }), findings)).toBe(
      expected,
    );
  },
);

test.each([
  ["elects-leader", undefined, "no leader within 12.0 s", null, true],
  [
    "elects-leader",
    undefined,
    "no leader within 12.0 s",
    "A printed: NameError: name 'timeout' is not defined",
    false,
  ],
  ["elects-leader", "wrong-answer", "B is still Candidate", null, false],
  ["answers", "exit", "(exit code 1): KeyError: 'op'", null, false],
  ["answers", "exit", "(exit code 1): TimeoutError: timed out", null, true],
  ["one-leader", undefined, "two leaders in term 2", null, false],
] as const)(
  "a violation of %s (symptom: %s; evidence: %s; cause: %s) may be due to machine overload: %s",
  (code, symptom, evidence, cause, expected) => {
    const failure = { code, evidence, cause } as Failure;
    const findings = new LabFindings();
    findings.symptoms.set(failure, symptom);
    expect(mayComeFromLoad(result({ verdict: "failed", scenarios: [{ failure }] }), findings)).toBe(expected);
  },
);

test("a failure to write the lab report is not attributed to machine load", () => {
  expect(fitsLoad("exit", "(exit code 1): cannot write the report")).toBe(false);
});

test("a broken rule stays firm beside a failure that load can explain", () => {
  const failures = [
    { code: "elects-leader", evidence: "no leader within 12.0 s", cause: null },
    { code: "breaks-rule", rules: ["counts-sent"], evidence: "A committed too early", cause: null },
    null,
  ];
  const run = result({ verdict: "failed", scenarios: failures.map((failure) => ({ failure })) });
  expect(mayComeFromLoad(run, new LabFindings())).toBe(true);
  expect(firmFaultsOf(run, new LabFindings())).toEqual(["breaks-rule", "counts-sent"]);
});

test.each([
  ["passed", null, "passed"],
  ["passed", "Too busy.", "not judged"],
  ["failed", "Too busy.", "failed"],
  ["not judged", "Too busy.", "not judged"],
])("the verdict %s with the doubt %s becomes %s", (before, doubt, verdict) => {
  expect(
    withDoubt(result({ ok: before === "passed", verdict: before, summary: "Done." }), doubt),
  ).toMatchObject({
    ok: verdict === "passed",
    verdict,
    doubt,
    summary: verdict === before ? "Done." : expect.stringMatching(/^Done\. .*cannot be judged/),
  });
});
