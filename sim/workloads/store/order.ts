import type { StoreCall } from "./operation.ts";
import { describeCall, isAnsweredRead, isLocal, isWrite } from "./operation.ts";
import type { Revisions } from "./revisions.ts";

/** A call, with the log index at which it wrote or read. */
interface Placed {
  readonly call: StoreCall;
  readonly index: number;
}

/**
 * Checks that indexes respect real-time order across all keys. If a call begins after another call has returned, its index
 * must not be lower. Stale reads must obey this rule only within one incarnation of a node. Returns a description of the
 * violation, or null.
 */
export function refuteOrder(calls: readonly StoreCall[], revisions: Revisions): string | null {
  const placed = calls.flatMap((call) => {
    const index = isWrite(call) ? revisions.of(call) : isAnsweredRead(call) ? call.answer.index : null;
    return index === null ? [] : { call, index };
  });
  const reads = placed.filter(({ call }) => !isWrite(call));
  const byRun = Map.groupBy(reads, ({ call }) => `${call.node} ${call.run}`);
  for (const group of [placed.filter(({ call }) => !isLocal(call)), ...byRun.values()]) {
    const refutation = refuteRealTime(group);
    if (refutation !== null) return refutation;
  }
  return null;
}

function refuteRealTime(placed: readonly Placed[]): string | null {
  const events = placed.flatMap((each) => [
    { each, position: each.call.invokedAt, isEnd: false },
    ...(each.call.answer === null ? [] : [{ each, position: each.call.endedAt, isEnd: true }]),
  ]);
  events.sort((a, b) => a.position - b.position || Number(a.isEnd) - Number(b.isEnd));
  let newest: Placed | null = null;
  for (const { each, isEnd } of events) {
    const { call, index } = each;
    if (isEnd) {
      if (newest === null || index > newest.index) newest = each;
    } else if (newest !== null && (index < newest.index || (isWrite(call) && index === newest.index))) {
      return `${describeCall(call)}: it stands at ${index} and began after ${describeCall(newest.call)}`;
    }
  }
  return null;
}
