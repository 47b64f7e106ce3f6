import { expect, test } from "vitest";
import type { Decision, SurveyResult } from "../../../ec2-node/auto-join/decision.ts";
import { decide } from "../../../ec2-node/auto-join/decision.ts";
import { readStartNodeOptions } from "../../../ec2-node/start-node-options.ts";

const empty = (address: string, storeId = address): SurveyResult => ({
  type: "answer",
  address,
  storeId,
  clusterId: null,
});
const member = (address: string, clusterId = "one"): SurveyResult => ({ ...empty(address), clusterId });
const self = (address: string): SurveyResult => ({ type: "self", address, clusterId: null });
const taken = (address: string): SurveyResult => ({ type: "id-taken", address, clusterId: "one" });
const fails = (address: string, clusterId: string | null = null): SurveyResult => ({
  type: "no-answer",
  address,
  clusterId,
  problem: `${address} fails`,
});
const waits = (reason: string): Decision => ({ type: "wait", reason: expect.stringContaining(reason) });
const joins: Decision = { type: "join", clusterId: "one" };

test.each<[string, SurveyResult[], boolean, Decision]>([
  ["all nodes are empty", [empty("b"), empty("c")], true, { type: "found" }],
  ["the node finds itself too", [self("a"), empty("b"), empty("c")], true, { type: "found" }],
  ["the node is not listed", [empty("a"), empty("b"), empty("c")], false, waits("only listed nodes")],
  ["only a majority answers", [empty("b"), empty("c"), fails("d")], true, waits("d fails")],
  ["a peer is listed twice", [empty("b"), empty("c"), empty("d", "b")], true, waits("the same node")],
  ["the node is listed twice", [self("a"), self("b"), empty("c")], true, waits("the same node")],
  ["one peer has a cluster", [empty("b"), member("c")], true, joins],
  ["an unlisted node reaches one member", [fails("a"), fails("b"), member("c")], false, joins],
  ["the id is taken", [empty("b"), taken("c")], true, { type: "wait-for-removal", address: "c" }],
  ["the members disagree about the id", [taken("b"), member("c")], true, joins],
  ["the only member refuses", [empty("b"), fails("c", "one")], true, waits("c fails")],
  ["there are two clusters", [member("b"), member("c", "two")], true, waits("b is in one, c is in two")],
  ["a second cluster refuses", [member("b"), fails("c", "two")], true, waits("different clusters")],
  [
    "the id is taken in one of two clusters",
    [taken("b"), member("c", "two")],
    true,
    waits("different clusters"),
  ],
])("auto-join decides correctly when %s", (_, findings, isListed, decision) => {
  expect(decide(findings, isListed)).toEqual(decision);
});

test("`autoJoin` needs a list of three nodes, which may include the node itself", () => {
  const read = (...peers: string[]) =>
    readStartNodeOptions({ id: "A", dataDir: "data", autoJoin: true, peers }).autoJoin;
  expect(read("A=a:1", "b:1", "c:1")).toEqual({ isListed: true });
  expect(read("b:1", "c:1", "d:1")).toEqual({ isListed: false });
  for (const peers of [[], ["b:1", "c:1"], ["localhost:8000", "127.0.0.1:8000", "c:1"]])
    expect(() => read(...peers)).toThrow("autoJoin needs peers with at least three nodes");
});
