import type { LabFindings } from "../cluster/findings.ts";
import { CODING_ERROR } from "../cluster/printed-errors.ts";
import type { Failure, LabResult } from "../cluster/result.ts";
import type { LabSymptom, RuleName } from "../evidence/rules.ts";

/** The values of `doubt`. They have no times, so that equal results give the same class.csv. */
export const DOUBTS = {
  overloaded:
    "The machine was overloaded and may have affected this result. Rerun the lab when it is less busy.",
  skipped: "Checks were skipped while the machine was overloaded. Rerun the lab when it is less busy.",
} as const;

/**
 * Ends the summary of a run that would have passed without its doubt.
 * @internal for tests
 */
export const WITHHELD_PASS = " Nothing failed, but the program cannot be judged: load may have hidden a bug.";

/** Adds a doubt to a result. A pass in doubt becomes `not judged`, because a skipped check can hide a bug. */
export function withDoubt(result: LabResult, doubt: string | null): LabResult {
  if (doubt === null || result.verdict !== "passed") return { ...result, doubt };
  return { ...result, ok: false, verdict: "not judged", doubt, summary: result.summary + WITHHELD_PASS };
}

/** What a lab tells the grading of a class, beside its result. */
export interface LoadJudgment {
  /** An overloaded machine can cause this outcome, or a part of it. */
  readonly mayComeFromLoad: boolean;
  /** See `firmFaultsOf`. */
  readonly firmFaults?: readonly string[] | undefined;
}

/** A correct program can break these rules if it gets too little processor time. */
export const TIMED_RULES: readonly RuleName[] = [
  "starts",
  "answers",
  "elects-leader",
  "serves",
  "catches-up",
];
/** Matches the errors of a process that runs out of time, memory, threads or file descriptors. */
const SHORTAGE =
  /SIGKILL|exit code (124|137)|timed out|Timeout(Error|Exception)|ETIMEDOUT|MemoryError|(out of|allocate) memory|ENOMEM|EAGAIN|E[MN]FILE|temporarily unavailable|start new thread|cannot fork|too many open files/i;

/** Whether an overloaded machine can cause this result of a lab. */
export function mayComeFromLoad(
  { verdict, scenarios }: LabResult,
  { unseen, symptoms, hasGivenUpWrites }: LabFindings,
): boolean {
  if (verdict === "not judged") {
    if (hasGivenUpWrites) return false;
    if (unseen === null) return scenarios.every(({ result }) => result !== "held");
    return fitsLoad(unseen.symptom, unseen.why, unseen.symptom === "silence");
  }
  return scenarios.some(({ failure }) => failure !== null && failureFitsLoad(failure, symptoms));
}

/** Returns the codes and rules of the failures that no load can cause. */
export function firmFaultsOf({ scenarios }: LabResult, { symptoms }: LabFindings): string[] {
  return scenarios.flatMap(({ failure }) =>
    failure === null || failureFitsLoad(failure, symptoms) ? [] : [failure.code, ...(failure.rules ?? [])],
  );
}

function failureFitsLoad(failure: Failure, symptoms: LabFindings["symptoms"]): boolean {
  const isTimed = TIMED_RULES.includes(failure.code) || failure.rules?.join() === "term-from-reply";
  return fitsLoad(symptoms.get(failure), `${failure.evidence}\n${failure.cause}`, isTimed);
}

/**
 * Whether an overloaded machine can explain a failure. An exit qualifies if `text`, which quotes the program's output and
 * exit status, shows a lack of resources. A wrong response or coding error never does. Other failures qualify if they depend
 * on timing (`isTimed`).
 */
export function fitsLoad(symptom: LabSymptom | undefined, text: string, isTimed = false): boolean {
  if (symptom === "wrong-answer" || CODING_ERROR.test(text)) return false;
  return symptom === "exit" ? SHORTAGE.test(text) : isTimed;
}
