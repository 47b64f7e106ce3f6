import { RaftLiteError } from "../../../shared/errors.ts";
import { warnsOfExecution } from "../../../shared/protocol/released-texts.ts";
import { printable } from "../../../shared/text/printable.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import type { JsonReply } from "./http-json.ts";

export const PERHAPS_DONE = " (outcome unknown: it may have been applied, or may still be)";

/** Converts a node's problem+json response to an error that also says whether the command may have been executed. */
export function failure(url: string, { status, body }: JsonReply): RaftLiteError {
  const problem = fieldsOf(body);
  const said = problem.detail ?? problem.error;
  if (typeof said !== "string") {
    return new RaftLiteError("no-node", `${url} is not a Raft Lite node (HTTP ${status})`, { status });
  }
  const code = typeof problem.code === "string" ? problem.code : "refused";
  const notDone = problem.outcome === "none" ? " (it was not applied)" : "";
  const perhapsDone = warnsOfExecution(said) ? "" : PERHAPS_DONE;
  const outcome = problem.outcome === "unknown" ? perhapsDone : notDone;
  return new RaftLiteError(code, `${said}${outcome}`);
}

/** Formats a command's response: the result on the first line, and the index, term and leader on the second. */
export function resultText(body: unknown): string {
  const { result, index, term, leader } = body as Record<string, unknown>;
  const shown = typeof result === "string" ? result : JSON.stringify(result);
  return `${printable(shown)}\n${printable(`(index ${index}, term ${term}, leader ${leader})`)}`;
}
