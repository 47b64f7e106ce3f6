import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { mutant } from "../mutants/mutant.ts";
import type { Report } from "./explore.ts";

/** Shows that the model checker finds bugs: each mutant violates the invariant named here. */
test.concurrent.each([
  ["core-vote-forgotten", "two crashes", "election safety"],
  ["core-vote-before-durability", "two crashes", "election safety"],
  ["core-own-vote-before-durability", "two crashes", "election safety"],
  ["core-second-vote", "elections", "election safety"],
  ["core-pre-vote-counts-as-vote", "elections with pre-votes", "election safety"],
  ["core-log-not-compared", "elections", "leader completeness"],
  ["core-vote-for-volatile-log", "three candidacies and a crash", "leader completeness"],
  ["core-old-term-commit", "figure 8", "leader completeness"],
  ["core-ack-before-durability", "two crashes", "committed is durable"],
  ["core-own-match-before-durability", "two crashes", "committed is durable"],
  ["core-truncation-without-conflict", "messages twice and late", "committed is durable"],
  ["core-previous-not-compared", "elections", "log matching"],
  ["core-member-before-first-commit", "rival removals", "leader completeness"],
  ["core-member-swapped", "a promotion", "leader completeness"],
  ["core-resumed-by-own-vote", "a restart among rivals", "election safety"],
  ["core-leader-stored-before-won", "a restart among rivals", "election safety"],
  ["core-volatile-entries-sent", "a resumed leader", "log matching"],
  ["core-match-beyond-durable", "a replaced leader", "committed is durable"],
  ["core-resumed-assumes-match", "a resumed leader", "committed is durable"],
  ["core-resumed-reads-early", "reads at a replaced leader", "reads are linearizable"],
  ["core-resumed-rounds-from-zero", "reads at a resumed leader", "reads are linearizable"],
  ["core-request-confirms-without-quorum", "reads at a learner", "reads are linearizable"],
  ["core-request-confirms-without-quorum", "reads among five", "reads are linearizable"],
])('the model checker catches the mutant %s in the scope "%s" by the rule %s', async (name, scope, rule) => {
  using faulty = mutant(name);
  const { violation } = await explored(join(faulty.directory, "shared/raft/raft.ts"), scope);
  expect(violation?.rule).toBe(rule);
});

async function explored(core: string, scope: string): Promise<Report> {
  const args = [join(import.meta.dirname, "run.ts"), "--core", core, "--scope", scope, "--json"];
  // The model checker exits with 1 when an invariant is violated. Any output other than a report is a bug in the checker.
  const { stdout } = await promisify(execFile)(process.execPath, args).catch((error) => {
    if (error.code === 1 && error.stdout) return error;
    throw error;
  });
  return JSON.parse(stdout);
}
