import type { LabCluster } from "../cluster/cluster.ts";
import { printedError } from "../cluster/printed-errors.ts";
import { isCommand } from "../evidence/entry.ts";
import type { Cause, LabViolation, RuleName } from "../evidence/rules.ts";
import { indexOf } from "../evidence/status.ts";
import { seconds } from "../evidence/words.ts";

/**
 * Finds causes of a failure that the RPCs between nodes do not show: a wrongly guessed command format, or an error in a
 * node's output. The report lists them beside the cause found in the RPCs.
 */

const AFTER_A_COMMAND: readonly RuleName[] = ["answers", "serves", "keeps-committed", "catches-up"];

/** Detects a failure that followed a command whose format the lab only guessed. */
export function guessedRequest(cluster: LabCluster, { rule }: LabViolation): Cause | undefined {
  const { findings, observer, lastCommand } = cluster;
  const { guesses } = findings.sender;
  if (!lastCommand || findings.hasJudgedWrite || guesses.length === 0 || !AFTER_A_COMMAND.includes(rule))
    return undefined;
  const { command } = lastCommand;
  const isInLog =
    observer.last.values().some((node) => !node.isLogInferred && indexOf(node, command) !== null) ||
    observer.traffic.rpcs.some(({ request }) => request.entries.some((entry) => isCommand(entry, command)));
  // Do not blame the command's format if the command has reached a Raft log, unless a node has exited. A program may append
  // any text, and crash only when it applies the entry.
  if (isInLog && !observer.hasExit) return undefined;
  return {
    text: `The lab had to guess the command format, and sent ${guesses.join(", then ")}.`,
    hint: 'If the program expects a different request, its Raft implementation may still be correct. Read the "cmd" or "command" field, pass the route with --command-route, and respond to unknown requests with 400 or 404.',
  };
}

/** Returns an error from the nodes' output as a cause, unless `told`, the explanation so far, already quotes it. */
export function causeInOutput({ observer }: LabCluster, told: string, node?: string): Cause | undefined {
  const error = printedError(observer, node);
  if (error === undefined || told.includes(error.text)) return undefined;
  return {
    text: `At ${seconds(error.atMs)} ${error.id} printed: ${error.text}`,
    hint: error.hasEndedThread
      ? `An exception killed a thread on ${error.id} (${error.text}). Fix that first.`
      : undefined,
  };
}
