import { hasCode, RaftLiteError } from "../errors.ts";

const CODE = "wrong-usage";

/**
 * Creates the error for an invalid command line, or for invalid options of an embedded node. The CLI prints it with the
 * usage and exits with code 2. `message` is one line.
 */
export function usageError(message: string): RaftLiteError {
  return new RaftLiteError(CODE, message, { status: 400 });
}

export function isUsageError(error: unknown): error is RaftLiteError {
  return hasCode(error, CODE);
}
