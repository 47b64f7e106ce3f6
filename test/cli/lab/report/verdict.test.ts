import { expect, test } from "vitest";
import type { LabFindings } from "../../../../cli/lab/cluster/findings.ts";
import type { LabResult } from "../../../../cli/lab/cluster/result.ts";
import { FIGURE_2 } from "../../../../cli/lab/report/figure-2.ts";
import { isPartialPass, summaryOf } from "../../../../cli/lab/report/verdict.ts";

test.for([
  ["replication", "held", undefined, "syncs", false],
  ["replication", "held", undefined, "commits", true],
  ["reads", "left out", undefined, "syncs", true],
  ["restart", "left out", undefined, "saves-log", false],
  ["vote-rules", "held", undefined, "saves-vote", false],
  ["log-rules", "held", "Skipped counts-sent", "counts-sent", true],
  ["log-rules", "left out", undefined, "counts-sent", true],
] as const)(
  "a pass with the scenario %s (%s, caveat: %s) and the unchecked rule %s is partial: %s",
  ([name, result, caveat, rule, expected]) => {
    const lab = {
      verdict: "passed",
      scenarios: [{ name, result, caveat }],
      unchecked: [FIGURE_2[rule].text],
    };
    expect(isPartialPass(lab as unknown as LabResult, false)).toBe(expected);
  },
);

// `lab --each` prints the summary right after the verdict.
test.for([
  [{ why: "node A exited" }, "Cannot judge the program because the lab never saw it run Raft: node A exited"],
  [
    null,
    "0 of 0 scenarios passed. Nothing failed, but the program cannot be judged: none of the selected scenarios could be checked.",
  ],
] as const)(
  "the summary of `not judged` gives the reason without repeating the verdict: %j",
  ([unseen, text]) => {
    expect(summaryOf("not judged", [], { unseen } as LabFindings)).toBe(text);
  },
);
