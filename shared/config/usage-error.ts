import { RaftLiteError } from "../errors.ts";

const CODE = "wrong-usage";

/**
 * The error for a wrong command line, which is printed with the usage and ends with exit code 2, and for wrong options
 * of a program that contains a node. `message` is one line.
 */
export function usageError(message: string): RaftLiteError {
  return new RaftLiteError(CODE, message, { status: 400 });
}

export function isUsageError(error: unknown): error is RaftLiteError {
  return error instanceof RaftLiteError && error.code === CODE;
}
