import { plural } from "../../../shared/text/plural.ts";
import type { LabEvidence, LabFindings } from "../cluster/findings.ts";
import type { LabResult, ScenarioResult } from "../cluster/result.ts";
import { RESULT_WORDS } from "../cluster/result.ts";
import { isSolo } from "../evidence/scenario-list.ts";
import type { PaperRule } from "./figure-2.ts";
import { FIGURE_2 } from "./figure-2.ts";

/**
 * Returns the lab's overall verdict. `hasJudgedWrites` is true if a write was seen in the nodes' logs, or if no chosen
 * scenario needs a write.
 */
export function verdictOf(
  scenarios: readonly ScenarioResult[],
  hasJudgedWrites: boolean,
): LabResult["verdict"] {
  if (scenarios.some(({ failure }) => failure !== null)) return "failed";
  return hasJudgedWrites && scenarios.some(({ result }) => result === "held") ? "passed" : "not judged";
}

/** Returns the rules of the Raft paper's Figure 2 that these scenario results have not confirmed. */
export function uncheckedRules(
  scenarios: readonly Pick<ScenarioResult, "name" | "result">[],
  evidence: ReadonlySet<LabEvidence>,
): string[] {
  const isChecked = ({ scenario, needs }: PaperRule): boolean =>
    scenarios.some(({ name, result }) => name === scenario && result === "held") &&
    (needs === undefined || evidence.has(needs));
  return Object.values<PaperRule>(FIGURE_2)
    .filter((rule) => !isChecked(rule))
    .map(({ text }) => text);
}

/** Whether scenario 11 or 12 skipped a check that the options asked for. */
export function skipsChecks({ name, result, caveat }: ScenarioResult): boolean {
  return isSolo(name) && (result === "left out" || caveat !== undefined);
}

/** Whether a pass lacks something that its scenarios can show. `isOwn`: the lab checks no single rules of Raft Lite. */
export function isPartialPass({ verdict, scenarios, unchecked }: LabResult, isOwn: boolean): boolean {
  const open = Object.values<PaperRule>(FIGURE_2).filter(({ text }) => !isOwn && unchecked.includes(text));
  const isPartial = ({ name, result }: ScenarioResult): boolean =>
    // Only `--in-memory` skips the restart.
    name !== "restart" && (result === "left out" || open.some(({ scenario }) => scenario === name));
  return (
    verdict === "passed" && scenarios.some((one) => (isSolo(one.name) ? skipsChecks(one) : isPartial(one)))
  );
}

export function summaryOf(
  verdict: LabResult["verdict"],
  scenarios: readonly ScenarioResult[],
  { unseen, hasJudgedWrite, votesTwice }: LabFindings,
): string {
  if (unseen !== null) return `Cannot judge the program because the lab never saw it run Raft: ${unseen.why}`;
  const count = (result: ScenarioResult["result"]) => scenarios.filter((one) => one.result === result).length;
  const rest = (["left out", "not run"] as const).map((result) =>
    count(result) > 0 ? `, ${count(result)} ${RESULT_WORDS[result]}` : "",
  );
  const held = `${count("held")} of ${scenarios.length} scenarios passed${rest.join("")}.`;
  if (verdict === "not judged") {
    const gap = hasJudgedWrite
      ? 'the lab saw only the log lengths. Include the entries as "log" in /status, with their commands as plain text'
      : "the lab could not confirm that a write reached the nodes";
    const why = count("held") === 0 ? "none of the selected scenarios could be checked" : gap;
    return `${held} Nothing failed, but the program cannot be judged: ${why}.`;
  }
  const failed = scenarios.filter(({ failure }) => failure !== null);
  const [first] = failed;
  if (first === undefined)
    return votesTwice
      ? `${held} But A seems to vote for two candidates in one term, which scenario 8 tests.`
      : held;
  const codes = [...new Set(failed.map(({ failure }) => failure?.code))];
  const faults = `${plural(codes.length, "fault")}: ${codes.join(", ")}.`;
  return `${held} ${faults} "${first.title}" failed: ${first.failure?.evidence}`;
}
