import { expect, test } from "vitest";
import type { LabFindings } from "../../../../cli/lab/cluster/findings.ts";
import { summaryOf } from "../../../../cli/lab/report/verdict.ts";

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
