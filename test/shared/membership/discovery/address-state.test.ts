import { expect, test } from "vitest";
import type { AddressState } from "../../../../shared/membership/discovery/address-state.ts";
import * as states from "../../../../shared/membership/discovery/address-state.ts";
import { refuse } from "../../../../shared/membership/identity/peer-refusals.ts";

const B = { id: "B", storeId: "store-B" };
const refusal = refuse("wrong-id", "no");
const silent = states.afterAttempt(states.UNTRIED);
const identified = states.afterAcceptance(silent, B);
const refused = states.afterRefusal(identified, refusal);
const self = states.afterOwnResponse(identified);

test.each<[string, (state: AddressState) => AddressState, string]>([
  ["an attempt", states.afterAttempt, "silent silent identified refused self"],
  ["a discovery elsewhere", states.afterDiscoveryElsewhere, "untried untried identified refused self"],
  ["another node's response", states.afterOtherResponse, "untried silent identified refused identified"],
  ["a rejection", (state) => states.afterRefusal(state, refusal), "refused refused refused refused self"],
  ["the reuse of the id", states.afterIdReuse, "untried silent silent silent self"],
  [
    "a survey that finds the same node",
    (state) => states.afterSurvey(state, B.storeId),
    "untried silent identified refused identified",
  ],
  [
    "a survey that finds another node",
    (state) => states.afterSurvey(state, "wiped"),
    "untried silent silent refused silent",
  ],
])("the states after %s", (_, transition, expected) => {
  const before = [states.UNTRIED, silent, identified, refused, self];
  expect(before.map((state) => transition(state).type).join(" ")).toBe(expected);
});

test("an accepted node is remembered through a rejection and this node's own response, until its id is reused", () => {
  const state = states.afterOtherResponse(states.afterOwnResponse(refused));
  expect(state).toEqual({ type: "refused", node: B, refusal });
  expect(states.afterIdReuse(state).node).toBe(null);
});
