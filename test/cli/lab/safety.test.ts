import { expect, test } from "vitest";
import { readAnswer } from "../../../cli/lab/command-sender.ts";
import type { LabViolation } from "../../../cli/lab/rules.ts";
import { SafetyChecker } from "../../../cli/lab/safety.ts";
import type { Sample } from "../../../cli/lab/status.ts";
import { indexOf, readLabStatus } from "../../../cli/lab/status.ts";

/** Each answer is "id role term commitIndex entries…", an entry its term and a letter. Returns the rule that they break. */
function brokenRule(answers: readonly string[]): string | null {
  const safety = new SafetyChecker();
  safety.checkCommits();
  const last = new Map<string, Sample>();
  try {
    for (const answer of answers) {
      const [id = "", state, term, commit, ...entries] = answer.split(" ");
      const log = entries.map(([number, cmd]) => [Number(number), cmd]);
      const sample = {
        ...readLabStatus({ state, term: Number(term), commitIndex: Number(commit), log })!,
        id,
        atMs: 0,
        askedMs: 0,
      };
      safety.check(sample, last.get(id) ?? null);
      last.set(id, sample);
    }
    return null;
  } catch (error) {
    return (error as LabViolation).rule;
  }
}

test.each([
  ["one-leader", ["A leader 1 -1", "A follower 2 -1", "B leader 1 -1"]],
  ["logs-match", ["A leader 2 -1 1a 2b", "B follower 2 -1 2c 2b"]],
  ["leader-is-complete", ["A leader 1 0 1a", "B leader 2 -1"]],
  ["keeps-committed", ["A leader 1 0 1a", "B follower 2 0 2b"]],
  ["keeps-committed", ["B follower 1 0 1a", "B follower 1 -1"]],
  [null, ["B leader 2 1 1a 2c", "A leader 1 0 1a 1b", "A follower 2 1 1a 2c", "C follower 1 -1"]],
  // A has its new term a moment before its new role.
  [null, ["A leader 1 -1", "B leader 2 0 2a", "A leader 2 -1", "A follower 2 -1"]],
  ["one-leader", ["A leader 1 -1", "B leader 2 -1", "A leader 2 -1", "A leader 2 -1"]],
  // commitIndex counts from 1.
  [null, ["A leader 1 1 1a", "A leader 1 1 1a 1b", "B leader 2 2 1a 2c"]],
])("the verdict is %s for %j", (rule, answers) => {
  expect(brokenRule(answers)).toBe(rule);
});

test.each([
  ["set x = 5"],
  [[1, "SET x=5"]],
  [{ Term: 1, Command: { op: "set", key: "x", value: 5 } }],
  [{ term: 1, key: "x", value: "5" }],
  [{ term: 1, data: "SET x=5" }],
])("a write is found in the form %j", (entry) => {
  expect(indexOf(readLabStatus({ state: "State.LEADER", log: [null, "SET x=55", entry] })!, "SET x=5")).toBe(
    2,
  );
});

test.each([
  [200, undefined, "taken"],
  [200, { ok: true }, "acknowledged"],
  [200, { accepted: true, index: 3 }, "taken"],
  [200, { status: "uncommitted" }, "taken"],
  [200, { msg: "Rejected" }, "failed"],
  [200, { status: "committed", error: null }, "acknowledged"],
  [200, { status: "appended" }, "taken"],
  [200, { ok: true, committed: false }, "taken"],
  [202, { ok: true }, "taken"],
  [202, { message: "not committed" }, "taken"],
  [200, { message: "appended, not yet committed" }, "taken"],
  [200, { status: "not_committed" }, "failed"],
  [200, { success: false }, "failed"],
  [307, {}, "failed"],
])("the answer %i %j means %s", (status, body, outcome) => {
  expect(readAnswer({ status, body }).outcome).toBe(outcome);
});
