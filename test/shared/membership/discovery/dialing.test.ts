import { expect, test } from "vitest";
import { Dialing } from "../../../../shared/membership/discovery/dialing.ts";
import { directoryOf, listOf } from "../../../support/virtual/directory.ts";
import { addressOf } from "../../../support/virtual/machine.ts";

test.each([
  ["a running node contacts an untried address", false, [addressOf("B")]],
  ["a node that has failed earlier in the turn contacts no address", true, []],
])("%s", (_, isClosed, expected) => {
  const contacted: string[] = [];
  const exchange = (address: string) => {
    contacted.push(address);
    return new Promise(() => {});
  };
  new Dialing({
    directory: directoryOf(listOf("B")),
    lifecycle: { dialsMembers: true },
    raft: { quiet: false },
    rpc: { isClosed, exchange },
  } as never).dial(0);
  expect(contacted).toEqual(expected);
});
