import { expect, test } from "vitest";
import { PeerAdmission } from "../../../../shared/membership/discovery/peer-admission.ts";
import type { ExchangeRequest } from "../../../../shared/peers/wire/exchange.ts";
import { configurationOf, directoryOf, introduction } from "../../../support/virtual/directory.ts";
import { ack } from "../../raft/support/messages.ts";

/** Returns what a node records about an RPC's sender, which depends on the last admission check that the RPC passes. */

function recordsOf(differences: Partial<ExchangeRequest>): string[] {
  const records: string[] = [];
  const noting = (name: string, result?: object) => () => {
    records.push(name);
    return result;
  };
  const directory = directoryOf([], { clusterId: "cluster" });
  directory.setConfiguration(configurationOf(["N", "A", "B"]));
  directory.recordRpc = noting("caller");
  const detector = {
    problem: null,
    compare: noting("history", { ownProblem: null }),
    examine: noting("incarnation", { asksForClone: false, isKnown: true }),
    recordHeld: noting("position"),
  };
  const context = { options: {}, lifecycle: {}, reporter: { report: noting("log") } };
  new PeerAdmission({
    ...context,
    directory,
    rollbackDetector: detector,
    joinRequests: { answer: noting("join", { type: "none" }) },
    dialing: { askSoon: noting("dial") },
  } as never).admitRpc(
    {
      ...introduction("A", { clusterId: "cluster" }),
      to: "http://n",
      messages: [ack("A", 1, 1)],
      ...differences,
    },
    undefined,
  );
  return records;
}

test.each<[string, Partial<ExchangeRequest>, string[]]>([
  ["fails the identity check", { clusterId: "elsewhere" }, ["log"]],
  ["fails the rollback check", { problem: "is older" }, ["history", "log"]],
  ["is one part of a split RPC", { part: { call: "1", offset: 0, total: 1, data: "" } }, ["history"]],
  ["fails the membership check", { id: "X", clusterId: null }, ["history", "join", "log"]],
  ["fails the sender check", { clusterId: null }, ["history", "join", "caller", "dial"]],
  ["is delivered", {}, ["history", "join", "caller", "incarnation", "position"]],
])(
  "a node records only the verified facts about an RPC's sender if the RPC %s",
  (_what, differences, records) => {
    expect(recordsOf(differences)).toEqual(records);
  },
);
