import type { ElectionPriority } from "../raft/core.ts";
import { wholeNumber } from "./numbers.ts";
import { usageError } from "./usage-error.ts";

export const MAX_QUIESCE_AFTER_MS = 86_400_000;

/**
 * Parses the idle time in milliseconds after which this node, as leader, makes the cluster quiesced.
 * Returns 0 for `off`. Throws usage errors.
 */
export function readQuiesceAfter(name: string, text: string): number {
  if (text === "off") return 0;
  if (!/^\d+$/.test(text)) {
    throw usageError(`${name}: "${text}" is invalid; use milliseconds (for example, 10000) or off`);
  }
  return wholeNumber(name, text, 1, MAX_QUIESCE_AFTER_MS);
}

/** Parses the election priority. With `low`, the node becomes leader only if no other node can. Throws a usage error. */
export function readElectionPriority(name: string, text: string): ElectionPriority {
  if (text === "normal" || text === "low") return text;
  throw usageError(`${name}: "${text}" is invalid; use normal or low`);
}
