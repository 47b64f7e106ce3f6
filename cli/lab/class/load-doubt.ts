import { CODING_ERROR } from "../failures/printed-errors.ts";
import type { LabResult } from "../report/result.ts";
import type { RuleName } from "../rules.ts";

/** A correct program can break these rules if it gets too little time. */
const TIMED_RULES: readonly RuleName[] = ["starts", "answers", "elects-leader", "serves", "catches-up"];
/** The reasons for `not judged` that are the end of a wait. */
const WAIT = /does not answer|no call of a node reached|no chosen scenario could be checked|no result after/;
const EXIT = /exited at|ended without a result|could not be started/;
/** How a process ends that lacks time, memory, threads or files. */
const SHORTAGE =
  /SIGKILL|exit code (124|137)|timed out|Timeout(Error|Exception)|ETIMEDOUT|MemoryError|(out of|allocate) memory|ENOMEM|EAGAIN|E[MN]FILE|temporarily unavailable|start new thread|cannot fork|too many open files/i;
/** The node has answered in time, and wrongly. */
const WRONG_ANSWER = /does not follow the leader of its own term|does not answer GET .*HTTP \d{3}/;

/** Whether an overloaded machine can cause this outcome of a lab. A string says why the lab has no result. */
export function mayComeFromLoad(outcome: LabResult | string): boolean {
  if (typeof outcome === "string") return fitsLoad(outcome, WAIT.test(outcome));
  const { verdict, summary, notes, scenarios } = outcome;
  if (verdict === "not judged") {
    const takesNoCommand = notes.some((note) => note.includes("could make no write"));
    return !takesNoCommand && fitsLoad(summary, WAIT.test(summary));
  }
  return scenarios.some(
    ({ failure }) =>
      failure !== null &&
      fitsLoad(`${failure.evidence}\n${failure.cause}`, TIMED_RULES.includes(failure.code)),
  );
}

function fitsLoad(reason: string, isTimed: boolean): boolean {
  if (CODING_ERROR.test(reason) || WRONG_ANSWER.test(reason)) return false;
  return EXIT.test(reason) ? SHORTAGE.test(reason) : isTimed;
}
