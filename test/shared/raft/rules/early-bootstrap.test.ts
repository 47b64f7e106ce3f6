import { expect, test } from "vitest";
import type { Configuration } from "../../../../shared/raft/types.ts";
import { preVoteReply, requestVote } from "../support/messages.ts";
import { configurationOf, timings } from "../support/settings.ts";
import type { SoloOptions } from "../support/solo.ts";
import { Solo, sent } from "../support/solo.ts";

/** Tests the first election of a new cluster after all nodes in the peer list have responded. The node under test is N. */

const { electionTimeoutMinMs } = timings;
const N_FIRST = configurationOf(["N", "X", "Y"]);

function discovered(configuration: Configuration, options: SoloOptions = {}): Solo {
  const node = new Solo({ log: [], ...options });
  node.step({ type: "discovered", configuration });
  return node;
}

test("at bootstrap, the node with the lowest id requests pre-votes at once, with the cause `founding`", () => {
  const node = discovered(N_FIRST);
  expect(sent(node.timeout(), "RequestVote")).toMatchObject([{ preVote: true }, { preVote: true }]);
  expect([node.now, node.view.term]).toEqual([0, 0]);
  const { trace } = node.receive(preVoteReply("X", 1, true));
  expect(trace).toContainEqual({ type: "candidate", term: 1, cause: "founding" });
});

test("at bootstrap, the other nodes campaign in id order, all within the minimum election timeout", () => {
  const lists = [
    ["N", "A", "X", "Y"],
    ["N", "A", "B", "Y"],
    ["N", "A", "B", "C"],
  ];
  expect(lists.map((ids) => discovered(configurationOf(ids)).work.deadline)).toEqual([125, 250, 375]);
});

test.each<[string, Configuration, SoloOptions]>([
  ["a node in its peer list has not responded", configurationOf(["N", "X"], ["y"]), {}],
  ["an election has begun", N_FIRST, { term: 1 }],
  ["it has low priority", N_FIRST, { settings: { electionPriority: "low" } }],
  ["`waitsToFound` is set", N_FIRST, { settings: { waitsToFound: true } }],
])("at bootstrap, a node waits for a full election timeout if %s", (_why, configuration, options) => {
  const node = discovered(configuration, options);
  expect(node.timeout().trace).toMatchObject([{ type: "pre-candidate", cause: "timeout" }]);
  expect(node.now).toBeGreaterThanOrEqual(electionTimeoutMinMs);
});

test("at bootstrap, a rejected pre-vote is retried quickly for one election timeout, and then at the normal pace", () => {
  const node = discovered(N_FIRST);
  node.timeout();
  node.receive(preVoteReply("X", 1, false), preVoteReply("Y", 1, false));
  expect(node.work.deadline).toBeLessThanOrEqual(30);
  while (node.now < electionTimeoutMinMs) node.timeout();
  expect(node.work.trace).toMatchObject([{ type: "pre-candidate", cause: "timeout" }]);
  expect(node.work.deadline - node.now).toBeGreaterThanOrEqual(electionTimeoutMinMs);
});

test("at bootstrap, a node that has voted waits a whole election timeout before it campaigns itself", () => {
  const configuration = configurationOf(["N", "A", "X"]);
  const node = discovered(configuration);
  node.receive(requestVote("A", 1, [0, 0]));
  node.step({ type: "discovered", configuration });
  expect(node.work.deadline).toBeGreaterThanOrEqual(electionTimeoutMinMs);
});

test("a node cancels its bootstrap campaign if it discovers an existing cluster", () => {
  const node = discovered(configurationOf(["N", "A", "X"]));
  node.step({ type: "discovered", configuration: null });
  expect(node.timeout().send).toEqual([]);
});
