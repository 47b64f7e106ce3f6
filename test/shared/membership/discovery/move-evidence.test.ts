import { expect, test } from "vitest";
import { possibleMoves } from "../../../../shared/membership/discovery/move-evidence.ts";

const OLD = "http://10.0.0.4:8000";
const NEW = "http://10.0.2.8:8000";
const PROXY = "http://proxy.example:8000";

/** A node has met a member at its new address, while the node's log still has the old one. */
function movesWith(usual: string, isDirect: boolean): string[] {
  const contact = { storeId: "store", address: isDirect ? NEW : PROXY, stored: OLD, text: NEW, isDirect };
  return possibleMoves({ usual, stored: OLD, contact, latest: { text: NEW }, sightings: [] }, false);
}

test("a member's announced address is probed if the log's address is older than the last contact", () => {
  expect(movesWith(OLD, true)).toEqual([NEW]);
});

test.for([true, false])("a proxy in the peer list is not bypassed (direct contact: %s)", (isDirect) => {
  expect(movesWith(PROXY, isDirect)).toEqual([]);
});

test("the address of the last contact, such as a host name, is probed if the log's address is older", () => {
  expect(movesWith(OLD, false)).toEqual([PROXY]);
});

test.for([
  ["the member still announces", PROXY, PROXY],
  ["has TLS", "https://proxy.example", NEW],
] as const)("an earlier contact does not bypass a proxy in the log that %s", ([, stored, text]) => {
  const contact = { storeId: "store", address: "http://direct.example", stored, text, isDirect: false };
  expect(possibleMoves({ usual: stored, stored, contact, latest: { text }, sightings: [] }, false)).toEqual(
    [],
  );
});
