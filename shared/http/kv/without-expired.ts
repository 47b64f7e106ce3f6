import { expiriesOf } from "../../store/store-kind.ts";
import type { StoreReader } from "../context.ts";

/** Calls `look`, whose reads and new lists skip the keys that `ReadPoint.expiredUpTo` names. */
export function withoutExpired<Value>(
  store: StoreReader,
  expiredUpTo: number | undefined,
  look: () => Value,
): Value {
  const expiries = expiredUpTo ? expiriesOf(store) : undefined;
  return expiries ? expiries.without(expiredUpTo!, look) : look();
}
