import { RaftLiteError } from "../shared/errors.ts";
import { GROUP_ADVICE } from "../shared/node/peers/identity/out-text.ts";
import { AFTER_DAMAGE } from "../shared/storage/entry-row.ts";

/** The storage advises to replace a damaged node, which a group refuses. Other errors are returned as they are. */
export function withGroupAdvice(error: unknown): unknown {
  if (!(error instanceof RaftLiteError) || !error.message.includes(AFTER_DAMAGE)) return error;
  const { code, message, status, details, cause } = error;
  const advice = `Nothing was changed. ${GROUP_ADVICE}`;
  return new RaftLiteError(code, message.replace(AFTER_DAMAGE, advice), { status, details, cause });
}
