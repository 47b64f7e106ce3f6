import type { Refutation } from "../../checkers/linearizability.ts";
import { refute } from "../../checkers/linearizability.ts";
import { refuteAnswers } from "./answers.ts";
import { Directory } from "./directory.ts";
import { objectsOf } from "./objects.ts";
import type { StoreAnswer, StoreCall } from "./operation.ts";
import { describeCall, isAnsweredRead } from "./operation.ts";
import { refuteOrder } from "./order.ts";
import type { PreparedInput } from "./prepared.ts";
import { prepareObject } from "./prepared.ts";
import { Revisions } from "./revisions.ts";

/**
 * Checks a history of the key-value store for linearizability. Returns a description of the violation, or null. Keys that
 * share an operation are checked together, because a prefix read shows them at a single moment. Other keys are checked
 * separately. The indexes must also be consistent: unique for each change, and in the order of the changes and reads.
 */
export function checkStore(calls: readonly StoreCall[]): string | null {
  const bare = refuteAnswers(calls);
  if (bare !== null) return bare;
  const revisions = new Revisions(calls);
  return revisions.refutation ?? refuteOrder(calls, revisions) ?? refuteObjects(calls, revisions);
}

function refuteObjects(calls: readonly StoreCall[], revisions: Revisions): string | null {
  for (const object of objectsOf(calls)) {
    const checked = object.calls.filter(
      ({ operation, answer }) => answer !== null || operation.type === "write",
    );
    const prepared = prepareObject({ ...object, calls: checked }, revisions);
    const directory = new Directory(prepared, revisions);
    const refutation = refute(directory, prepared.calls);
    if (refutation === null) continue;
    const { states, isExhaustive } = refutation;
    const call = checked[prepared.calls.indexOf(refutation.call)] as StoreCall;
    const held = states.map((state) => directory.describe(state)).join(" or ");
    const witness = isAnsweredRead(call) ? undefined : witnessAgainst(call, refutation, checked, directory);
    const but = witness === undefined ? "" : `; but ${describeCall(witness)}`;
    const doubt = isExhaustive ? "" : " (of too many possible orders not all were tried)";
    return `${describeCall(call)} when there was ${held}${but}${doubt}`;
  }
  return null;
}

/**
 * Finds a second call to show in the error message when the write `call` cannot be linearized. That second call ended later,
 * but its response is possible only if `call` had not taken effect yet.
 */
function witnessAgainst(
  call: StoreCall,
  { call: { after = [] }, states }: Refutation<PreparedInput, StoreAnswer>,
  calls: readonly StoreCall[],
  directory: Directory,
): StoreCall | undefined {
  const isAgainst = (other: StoreCall, at: number) => {
    if (other.invokedAt > call.endedAt && directory.findsAgain(states, other)) return true;
    return after.includes(at) && other.endedAt > call.endedAt;
  };
  return calls.find(isAgainst);
}
