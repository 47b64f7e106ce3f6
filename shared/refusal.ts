import { RaftLiteError } from "./errors.ts";

/**
 * What a state machine returns for a command that it could not carry out: nothing was changed. A result like any
 * other, alike on all nodes, and plain data, to travel as JSON. The command's caller gets it as an error.
 */
export interface Refusal {
  /** As a RaftLiteError's `code`. */
  readonly refused: string;
  readonly message: string;
  /** HTTP status to answer with. */
  readonly status: number;
}

export function refusal(error: RaftLiteError): Refusal {
  return { refused: error.code, message: error.message, status: error.status };
}

export function isRefusal(result: unknown): result is Refusal {
  if (typeof result !== "object" || result === null) return false;
  const { refused, message, status } = result as Partial<Refusal>;
  return typeof refused === "string" && typeof message === "string" && typeof status === "number";
}

/**
 * The error that the client gets. The command is in the log but will never take effect, so the outcome is `none`. If
 * the state machine failed on it (5xx), part of it may have been done; `applied` then says that it ran and will not run
 * again, so that the client does not repeat it.
 */
export function refusalError({ refused, message, status }: Refusal): RaftLiteError {
  const details = status < 500 ? { outcome: "none" } : { outcome: "unknown", applied: true };
  return new RaftLiteError(refused, message, { status, details });
}
