import { expect, test } from "vitest";
import { readAnswer } from "../../../../cli/lab/cluster/command-answer.ts";
import type { LabViolation } from "../../../../cli/lab/evidence/rules.ts";
import { SafetyChecker } from "../../../../cli/lab/evidence/safety.ts";
import type { Sample } from "../../../../cli/lab/evidence/status.ts";
import { indexOf, readLabStatus } from "../../../../cli/lab/evidence/status.ts";

/**
 * Returns the rule that these node statuses violate, or null. Each status is "id role term commitIndex entries…", and each
 * entry is a term followed by a letter.
 */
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
  // A reports its new term a moment before its new role, which is not a violation.
  [null, ["A leader 1 -1", "B leader 2 0 2a", "A leader 2 -1", "A follower 2 -1"]],
  ["one-leader", ["A leader 1 -1", "B leader 2 -1", "A leader 2 -1", "A leader 2 -1"]],
  // A program whose commitIndex counts from 1 is also accepted.
  [null, ["A leader 1 1 1a", "A leader 1 1 1a 1b", "B leader 2 2 1a 2c"]],
])("the safety checker returns %s for the statuses %j", (rule, answers) => {
  expect(brokenRule(answers)).toBe(rule);
});

test.each([
  ["set x = 5"],
  [[1, "SET x=5"]],
  [{ Term: 1, Command: { op: "set", key: "x", value: 5 } }],
  [{ term: 1, key: "x", value: "5" }],
  [{ term: 1, data: "SET x=5" }],
])("the lab recognises a write in a log entry of the form %j", (entry) => {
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
  [200, { success: true, message: "Entry appended and committed" }, "acknowledged"],
  [202, { status: "COMMITTED" }, "acknowledged"],
  [200, { accepted: true, entry: { is_committed: true } }, "acknowledged"],
  [200, { success: false, detail: "No follower answered, but committed locally" }, "acknowledged"],
  [200, { note: "The client command was received and commited" }, "acknowledged"],
  [200, { status: "appended", log: [{ committed: true }], last_committed: 3 }, "taken"],
  [200, { status: "accepted, will be committed later" }, "taken"],
  [200, { status: "appended; committed: false" }, "taken"],
  [200, { status: "appended (committed when a majority has it)" }, "taken"],
  [200, { status: "appended, last committed index 3" }, "taken"],
  [503, { error: "Entry wasn't committed" }, "failed"],
  [504, { error: "Timed out before the entry was committed" }, "failed"],
  [200, { ok: false, reason: "could not be replicated and committed" }, "failed"],
  [200, { status: "NotCommitted" }, "failed"],
  [200, { status: "NotLeader" }, "failed"],
  [200, { status: "timed out" }, "failed"],
  [200, { status: "lost leadership" }, "failed"],
  [200, { result: false }, "failed"],
  [200, false, "failed"],
  [200, { success: false, message: "No majority. committed=0" }, "failed"],
  [200, { ok: false, error: "Timeout (committed index 0)" }, "failed"],
  [200, { status: "pending", message: "gets committed with the next heartbeat" }, "taken"],
  [200, { status: "appended", committed: "yes" }, "acknowledged"],
  [200, { message: "Appended SET last=4 without errors and committed" }, "acknowledged"],
])("the command response %i %j is classified as %s", (status, body, outcome) => {
  expect(readAnswer({ status, body }).outcome).toBe(outcome);
});

test.each([
  [200, "Committed SET x=5", "acknowledged"],
  [200, "OK", "taken"],
  [500, "<pre>return committed</pre>", "failed"],
])("the plain-text command response %i %j is classified as %s", (status, text, outcome) => {
  expect(readAnswer({ status, body: undefined, text }).outcome).toBe(outcome);
});

test("a protected node's refusal is quoted with its remedy", () => {
  const detail = `node A is protected${", and more".repeat(20)}: restart it with --token-file`;
  const body = { code: "protected", detail };
  expect(readAnswer({ status: 403, body })).toMatchObject({ outcome: "failed", reason: detail });
});
