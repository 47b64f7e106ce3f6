import { expect, test } from "vitest";
import type { PeerDirectory } from "../../../../shared/membership/discovery/peer-directory.ts";
import { configurationOf, directoryOf, introduction, storeOf } from "../../../support/virtual/directory.ts";
import { addressOf } from "../../../support/virtual/machine.ts";

/** Tests which rejections at an address in the peer list are still reported after a new member has reused the id. */

const LISTED = addressOf("A");
const ELSEWHERE = addressOf("elsewhere");
const LATER = "later store";

/** Returns the peer directory of node N, which has A in its peer list. A new member at `address` has reused the id A. */
function afterReuse(address: string): PeerDirectory {
  const directory = directoryOf([{ id: "A", address: LISTED }], { clusterId: "cluster" });
  const { clusterId, slots } = configurationOf(["N", "B"]);
  const configuration = {
    clusterId,
    slots: [...slots, { id: "A", storeId: LATER, address }],
    removed: [{ id: "A", storeId: storeOf("A") }],
  };
  directory.setConfiguration(configuration);
  return directory;
}

const answer = (directory: PeerDirectory, storeId: string) =>
  directory.recordAnswer(LISTED, introduction("A", { clusterId: "cluster", storeId }))?.code ?? null;

function commit(directory: PeerDirectory): void {
  directory.setCommitted(configurationOf(["N", "B"]));
}

test("a node stops reporting the old data directory of a member id once that id is reused at a new address", () => {
  const directory = afterReuse(ELSEWHERE);
  expect(answer(directory, storeOf("A"))).toBe("wrong-store");
  commit(directory);
  expect(directory.problems.describe()).toBeNull();
  expect(directory.known.addressOf("A")).toBe(ELSEWHERE);
  expect(answer(directory, storeOf("A"))).toBe("wrong-store");
});

test("after a member id is reused, a wiped node at the new member's address is reported as a problem", () => {
  const directory = afterReuse(LISTED);
  commit(directory);
  expect(answer(directory, "wiped")).toBe("wrong-store");
  expect(directory.problems.describe()).toMatch(/a different data directory/);
});

test("after a member id is reused, a wiped node at the old address is reported if the new member once responded there", () => {
  const directory = afterReuse(ELSEWHERE);
  commit(directory);
  expect(answer(directory, LATER)).toBeNull();
  expect(answer(directory, "wiped")).toBe("wrong-store");
  expect(directory.problems.describe()).toMatch(/a different data directory/);
});
