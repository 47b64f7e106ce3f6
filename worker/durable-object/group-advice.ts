import { RaftLiteError } from "../../shared/errors.ts";
import { GROUP_ADVICE } from "../../shared/node/peers/identity/out-text.ts";
import { AFTER_DAMAGE } from "../../shared/storage/entry-row.ts";

/**
 * The storage's error advises to replace a damaged node, which a group does not allow. This replaces that advice, and
 * returns other errors unchanged.
 */
export function withGroupAdvice(error: unknown): unknown {
  if (!(error instanceof RaftLiteError) || !error.message.includes(AFTER_DAMAGE)) return error;
  const { code, message, status, details, cause } = error;
  const advice = `Nothing was changed. ${GROUP_ADVICE}`;
  return new RaftLiteError(code, message.replace(AFTER_DAMAGE, advice), { status, details, cause });
}
