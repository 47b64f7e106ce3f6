import type { Expiries } from "../../storage/expiries.ts";
import { EXPIRIES } from "../../storage/expiries.ts";
import type { StoreReader } from "../context.ts";

/** Calls `look`, whose reads and new lists skip the keys that `ReadPoint.expiredUpTo` names. */
export function withoutExpired<Value>(
  store: StoreReader & { readonly [EXPIRIES]?: Expiries },
  expiredUpTo: number | undefined,
  look: () => Value,
): Value {
  const expiries = expiredUpTo ? store[EXPIRIES] : undefined;
  return expiries ? expiries.without(expiredUpTo!, look) : look();
}
