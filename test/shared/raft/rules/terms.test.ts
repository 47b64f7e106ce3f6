import { describe, expect, test } from "vitest";
import { ack, append, reject, requestVote, voteReply } from "../support/messages.ts";
import { candidate, held, leader, Solo, sent } from "../support/solo.ts";

/** Terms, paper 5.1. */

const roles = {
  follower: () => new Solo({ log: [1], term: 3 }),
  candidate: () => candidate({ log: [1], term: 2 }),
  leader: () => leader({ log: [1], term: 2 }),
};

describe.each(Object.entries(roles))("a %s in term 3", (_role, make) => {
  test.each([
    ["AppendEntries", append("A", 7, [1, 1])],
    ["AppendEntries response", reject("A", 7, 1, [0, 0])],
    ["RequestVote response", voteReply("A", 7, false)],
    ["RequestVote of a leadership transfer", requestVote("A", 7, [9, 9], { leadershipTransfer: true })],
  ])("a node becomes a follower and adopts the higher term of an incoming %s", (_kind, message) => {
    const node = make();
    const { trace, persist, send } = node.receive(message);
    expect(node.view).toMatchObject({ role: "Follower", term: 7 });
    expect(trace).toContainEqual({ type: "term", term: 7 });
    // The new term and its vote become durable before the node sends any message of that term.
    const votedFor = message.type === "RequestVote" ? "A" : null;
    expect(persist?.hardState).toMatchObject({ term: 7, votedFor });
    expect(send.filter((one) => "term" in one && one.term === 7)).toEqual([]);
  });

  test.each([
    ["AppendEntries", append("A", 2, [1, 1], [], { leaderCommit: 1 })],
    ["acknowledgement", ack("A", 2, 9)],
    ["vote", voteReply("A", 2, true)],
    ["TimeoutNow", { type: "TimeoutNow", from: "A", to: "N", term: 2 } as const],
  ])("a message from an earlier term does not change a node's state: %s", (_kind, message) => {
    const node = make();
    const before = node.view;
    node.receive(message);
    expect(node.view).toEqual(before);
  });

  test("a node rejects a RequestVote of an earlier term, and returns its own term", () => {
    const { send } = make().receive(requestVote("A", 2, [9, 9]));
    expect(send).toMatchObject([{ type: "RequestVoteResponse", voteGranted: false, term: 3 }]);
  });

  test("a node rejects an AppendEntries of an earlier term, so that the stale leader learns the term", () => {
    const { send } = make().receive(append("A", 2, [1, 1]));
    expect(send).toMatchObject([{ type: "AppendEntriesResponse", success: false, term: 3 }]);
  });

  test("a node that rejects a stale-term AppendEntries does not echo its heartbeat round, which the sender may reuse", () => {
    const { send } = make().receive({ ...append("A", 2, [1, 1]), round: 7 });
    expect(send).toMatchObject([{ success: false, round: 0 }]);
  });
});

test("a node sends no response in a new term before that term is durable", () => {
  const node = new Solo();
  const work = node.receive(append("A", 5, [9, 9]));
  expect(work.send).toEqual([]);
  expect(held(work, "AppendEntriesResponse")).toHaveLength(1);
  expect(node.core.hardStateIsDurable()).toBe(false);
  // The next response also waits until the new term is durable.
  expect(held(node.receive(append("A", 5, [9, 9])), "AppendEntriesResponse")).toHaveLength(1);
  node.persist();
  expect(node.core.hardStateIsDurable()).toBe(true);
  expect(sent(node.receive(append("A", 5, [9, 9])), "AppendEntriesResponse")).toHaveLength(1);
});

test("a node ignores messages that are addressed to another node or claim to be from itself", () => {
  const node = new Solo();
  const before = node.core.encode();
  node.receive({ ...append("A", 5, [1, 1]), to: "B" }, { ...append("A", 5, [1, 1]), from: "N" });
  expect(node.core.encode()).toBe(before);
});

test("a node ignores messages with an implausibly high term", () => {
  const node = new Solo();
  const before = node.core.encode();
  node.receive(append("A", 2 ** 53 - 1, [1, 1]), requestVote("A", 2 ** 40, [9, 9]), ack("A", 2 ** 33, 1));
  expect(node.core.encode()).toBe(before);
});

test("a follower reports its leader again when the same node leads a later term", () => {
  const node = new Solo();
  node.receive(append("A", 2, [1, 1]));
  expect(node.receive(append("A", 2, [1, 1])).trace).toEqual([]);
  expect(node.receive(append("A", 3, [1, 1])).trace).toContainEqual({
    type: "follows",
    term: 3,
    leader: "A",
  });
});
