import { RaftLiteError } from "../../shared/errors.ts";
import { GROUP_ADVICE } from "../../shared/node/peers/identity/out-text.ts";
import { damaged } from "../../shared/storage/entry-row.ts";

/**
 * The storage's error advises to replace a damaged node, which a group does not allow. This replaces that advice, and
 * returns other errors unchanged.
 */
export function withGroupAdvice(error: unknown): unknown {
  if (!(error instanceof RaftLiteError) || error.code !== "storage-damaged") return error;
  const { table, row, problem } = error.details;
  // A program may throw this code too, with its own message and without these details.
  if (!problem) return error;
  return damaged(`${table}`, `${row}`, `${problem}`, error.cause, `Nothing was changed. ${GROUP_ADVICE}`);
}
