import type { StoreCall } from "./operation.ts";
import { describeCall, isAnsweredRead, isLocal, isWrite } from "./operation.ts";
import type { Revisions } from "./revisions.ts";

/** A call, and its index among all changes. */
interface Placed {
  readonly call: StoreCall;
  readonly index: number;
}

/**
 * Indexes rise over all keys together: a call that begins after another was answered does not have a lower index. Within
 * one incarnation of a node, the node's own state does not go back either. Returns why the history breaks this rule; null
 * when it does not.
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
  const moments = placed.flatMap((each) => [
    { each, position: each.call.invokedAt, isEnd: false },
    ...(each.call.answer === null ? [] : [{ each, position: each.call.endedAt, isEnd: true }]),
  ]);
  moments.sort((a, b) => a.position - b.position || Number(a.isEnd) - Number(b.isEnd));
  let newest: Placed | null = null;
  for (const { each, isEnd } of moments) {
    const { call, index } = each;
    if (isEnd) {
      if (newest === null || index > newest.index) newest = each;
    } else if (newest !== null && (index < newest.index || (isWrite(call) && index === newest.index))) {
      return `${describeCall(call)}: it stands at ${index} and began after ${describeCall(newest.call)}`;
    }
  }
  return null;
}
