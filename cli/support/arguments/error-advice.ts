import type { Command } from "commander";
import { ClientError } from "../../../shared/client/errors.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { hasOption } from "./command-tree.ts";
import { tokenAdvice } from "./secrets.ts";

/** Rewords the error of a command that calls a cluster, so that it names the flag that helps. Returns other errors as they are. */
export function withFlagAdvice(error: unknown, command: Command): unknown {
  if (!hasOption(command, "--url") || !(error instanceof RaftLiteError)) return error;
  const message = tokenText(error, command) ?? connectionText(error);
  return message === null ? error : new RaftLiteError(error.code, message, { cause: error });
}

/** The node's message for a 401 names only the HTTP header. */
function tokenText({ code, status, message }: RaftLiteError, command: Command): string | null {
  if (code !== "unauthorized" && status !== 401) return null;
  return `${message}; ${tokenAdvice(command.optsWithGlobals().tokenFile !== undefined)}`;
}

/** If no node was reached, the client's message begins with a timeout, which is not the cause. */
function connectionText(error: RaftLiteError): string | null {
  if (!(error instanceof ClientError) || error.code !== "unreachable" || error.outcome !== "none")
    return null;
  const { attempts, cause } = error;
  if (attempts.length === 0 || attempts.some(({ status }) => status !== null)) return null;
  const reasons = new Map(attempts.map(({ node, said }) => [node, said]));
  const nodes = [...reasons].map(([node, reason]) => `${node} (${reason})`).join(", ");
  const isRefused = fieldsOf(fieldsOf(cause).cause).code === "ECONNREFUSED";
  return `cannot connect to ${nodes}${isRefused ? ". Start a node, or pass its address with --url" : ""}`;
}
