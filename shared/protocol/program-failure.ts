import { RaftLiteError } from "../errors.ts";

/** What a remote caller is told about an exception. The exception's own text may quote other users' data. */
export const SEE_THE_LOG = "unexpected error; see the node's log for details";

type Failure = Pick<RaftLiteError, "code" | "message" | "status">;

/**
 * Returns the message for a remote caller. It is replaced on the way out, and not where the handler failed, because a command's
 * result is replicated and stored: it must be the same in every release, and old results hold the exception's text too.
 */
export function publicMessage({ code, message, status }: Failure): string {
  return status === 500 && (code === "command-failed" || code === "read-failed") ? SEE_THE_LOG : message;
}

/** Returns the exception behind a request's error, or undefined. The node has already logged that of a command. */
export function unloggedBugOf(error: unknown): unknown {
  if (!(error instanceof RaftLiteError)) return error;
  return error.code === "read-failed" || error.code === "internal" ? error.cause : undefined;
}
