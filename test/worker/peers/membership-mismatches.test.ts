import { describe, expect, it } from "vitest";
import { readConfig } from "../../../worker/config/config.ts";
import { Addresses } from "../../../worker/peers/addresses.ts";
import { membershipMismatches } from "../../../worker/peers/membership-mismatches.ts";

const C_URL = "https://c.example";
const peer = (id: string | null, address: string) => ({
  ...{ id, address },
  ...{ matchIndex: null, lag: null, contactMs: null },
});
const MEMBERS = {
  ...{ clusterId: "0".repeat(32), address: "http://object/A" },
  peers: [peer("B", "http://object/B"), peer("C", C_URL)],
};

function messages(RAFT_NODES: string, raft = MEMBERS): string[] {
  const config = readConfig({ RAFT_NODES, RAFT_SECRET: "s".repeat(32) });
  return membershipMismatches(config.nodes, new Addresses(config), "A", raft).map(({ message }) => message);
}

describe("RAFT_NODES and the log", () => {
  it("no mismatch is reported if RAFT_NODES and the log name the same nodes, even at different URLs", () => {
    expect(messages(`A=do,B=do,C=${C_URL}`)).toEqual([]);
    expect(messages("A=do,B=do,C=https://elsewhere.example")).toEqual([]);
  });

  it("a mismatch is reported for each node that is only in RAFT_NODES or only in the log", () => {
    expect(messages("A=do,B=do,D=https://d.example,E=do")).toEqual([
      "RAFT_NODES omits node C at https://c.example, which is still a member: add it back with C=https://c.example",
      "RAFT_NODES lists node D, which is not a member: start it with --join to add it; the members are A, B, C",
      "RAFT_NODES lists node E, which is not a member: it will join automatically, unless it was removed; the members are A, B, C",
    ]);
  });

  it("a mismatch is reported for each Durable Object missing from RAFT_NODES, including the node itself", () => {
    expect(messages(`C=${C_URL},D=do`)).toEqual([
      expect.stringMatching(/omits node A .* add it back with A=do$/),
      expect.stringMatching(/omits node B .* add it back with B=do$/),
      expect.stringContaining("lists node D, which is not a member"),
    ]);
  });

  it("no mismatch is reported before the cluster is formed, or while a member has yet to join", () => {
    expect(messages("A=do,B=do,D=do", { ...MEMBERS, clusterId: null as never })).toEqual([]);
    const peers = [peer("B", "http://object/B"), peer(null as never, C_URL)];
    expect(messages(`A=do,B=do,C=${C_URL}`, { ...MEMBERS, peers })).toEqual([]);
  });
});
