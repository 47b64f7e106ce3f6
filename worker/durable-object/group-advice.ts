import { RaftLiteError } from "../../shared/errors.ts";
import { GROUP_ADVICE } from "../../shared/membership/identity/out-text.ts";
import { damaged } from "../../shared/storage/entry-row.ts";

/**
 * Rewrites the advice in a `storage-damaged` error for a group's member. The usual advice is to replace the node, which a
 * group does not allow. Returns other errors unchanged.
 */
export function withGroupAdvice(error: unknown): unknown {
  if (!(error instanceof RaftLiteError) || error.code !== "storage-damaged") return error;
  const { table, row, problem } = error.details;
  // Leave an error without these details unchanged, because a program may throw `storage-damaged` with its own message.
  if (!problem) return error;
  return damaged(`${table}`, `${row}`, `${problem}`, error.cause, `Nothing was changed. ${GROUP_ADVICE}`);
}
