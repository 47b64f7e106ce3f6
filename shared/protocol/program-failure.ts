import { RaftLiteError } from "../errors.ts";

/** What a remote caller is told about an exception. The exception's own text may quote other users' data. */
export const SEE_THE_LOG = "unexpected error; see the node's log for details";

/** The codes of the errors that quote a program's exception. */
const QUOTING: ReadonlySet<string> = new Set(["command-failed", "read-failed", "state-not-restored"]);

type Failure = Pick<RaftLiteError, "code" | "message" | "status" | "details">;

function isHidden({ code, status, details }: Failure): boolean {
  return status === 500 && QUOTING.has(code) && details.deliberate !== true;
}

/** Returns a handler's own error. If its code would hide its message from callers, returns a copy with the detail `deliberate`. */
export function deliberate(error: RaftLiteError): RaftLiteError {
  if (!isHidden(error)) return error;
  const { code, message, details, cause } = error;
  return new RaftLiteError(code, message, { details: { ...details, deliberate: true }, cause });
}

/**
 * Returns the message for a remote caller. It is replaced on the way out, and not where the handler failed, because a command's
 * result is replicated and stored: it must be the same in every release, and old results hold the exception's text too.
 */
export function publicMessage(failure: Failure): string {
  return isHidden(failure) ? SEE_THE_LOG : failure.message;
}

/** Returns the exception behind a request's error, or undefined. The node has already logged that of a command. */
export function unloggedBugOf(error: unknown): unknown {
  if (!(error instanceof RaftLiteError)) return error;
  return error.code === "read-failed" || error.code === "internal" ? error.cause : undefined;
}
