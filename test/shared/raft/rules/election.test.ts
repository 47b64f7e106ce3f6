import { describe, expect, test } from "vitest";
import { append, preVoteReply, requestVote, voteReply } from "../support/messages.ts";
import { candidate, held, Solo, sent } from "../support/solo.ts";

/** Leader election, paper 5.2 and 5.4.1. */

const others = (size: number) => ["A", "B", "C", "D", "E", "F"].slice(0, size - 1);

test("a node starts as a follower that knows no leader", () => {
  expect(new Solo({ term: 4 }).view).toMatchObject({ role: "Follower", term: 4, leader: null });
});

test("after a time-out a node raises the term, votes for itself and asks all other voters", () => {
  const node = new Solo({ log: [1, 2], term: 2 });
  node.timeout();
  const work = node.receive(preVoteReply("A", 3, true));
  expect(node.view).toMatchObject({ role: "Candidate", term: 3 });
  expect(work.persist?.hardState).toEqual({ term: 3, votedFor: "N" });
  const asked = sent(work, "RequestVote");
  expect(asked.map(({ to }) => to)).toEqual(["A", "B"]);
  expect(asked[0]).toMatchObject({ term: 3, lastLogIndex: 2, lastLogTerm: 2, preVote: false });
});

test("a candidate that gets no votes starts a new election in the next term", () => {
  const node = candidate();
  node.timeout();
  node.receive(preVoteReply("A", 3, true));
  expect(node.view).toMatchObject({ role: "Candidate", term: 3 });
});

describe.each([1, 2, 3, 4, 5, 6, 7])("a cluster of %i nodes", (size) => {
  const quorum = Math.floor(size / 2) + 1;

  test.each(Array.from({ length: size }, (_, i) => i))(
    "with %i votes from other nodes, a candidate wins only if they make a majority",
    (granted) => {
      const node = candidate({ peers: others(size) });
      for (const id of others(size).slice(0, granted)) node.receive(voteReply(id, 2, true));
      expect(node.view.role).toBe(1 + granted >= quorum ? "Leader" : "Candidate");
    },
  );

  test.each(Array.from({ length: size }, (_, i) => i))(
    "with %i rejected votes, a candidate steps down only if a majority is no longer possible",
    (refused) => {
      const node = candidate({ peers: others(size) });
      for (const id of others(size).slice(0, refused)) node.receive(voteReply(id, 2, false));
      const stillPossible = size - refused >= quorum;
      expect(node.view.role).toBe(size === 1 ? "Leader" : stillPossible ? "Candidate" : "Follower");
    },
  );
});

test("duplicate votes and votes of non-members do not count", () => {
  const node = candidate({ peers: others(5) });
  for (let i = 0; i < 3; i++) node.receive(voteReply("A", 2, true));
  node.receive(voteReply("X", 2, true), voteReply("Y", 2, true));
  expect(node.view.role).toBe("Candidate");
  node.receive(voteReply("B", 2, true));
  expect(node.view.role).toBe("Leader");
});

test.each(["constructor", "__proto__", "toString"])(
  "votes are counted correctly for a member with the id %s",
  (id) => {
    const node = candidate({ peers: [id, "B"] });
    expect(node.view.role).toBe("Candidate");
    node.receive(voteReply(id, 2, false));
    expect(node.view.role).toBe("Candidate");
    node.receive(voteReply(id, 2, true));
    expect(node.view.role).toBe("Leader");
  },
);

test("a candidate becomes leader only after its own vote is durable", () => {
  const node = new Solo({ peers: others(5) });
  node.timeout();
  node.receive(preVoteReply("A", 2, true), preVoteReply("B", 2, true));
  node.receive(voteReply("A", 2, true), voteReply("B", 2, true), voteReply("C", 2, true));
  expect(node.view.role).toBe("Candidate");
  node.persist();
  expect(node.view.role).toBe("Leader");
});

test("the completion of an earlier write does not make a candidate's own vote durable", () => {
  const node = new Solo();
  const first = node.receive(append("A", 1, [1, 1], [{ index: 2, term: 1, kind: "command", size: 1 }]));
  node.now = first.deadline;
  node.step({ type: "deadline" });
  node.receive(preVoteReply("B", 2, true));
  node.receive(voteReply("B", 2, true));
  node.step({ type: "persisted", number: first.persist?.number ?? 0 });
  expect(node.view.role).toBe("Candidate");
  node.persist();
  expect(node.view.role).toBe("Leader");
});

describe("a voter", () => {
  test.each([
    ["no candidate yet", null, true],
    ["the same candidate", "A", true],
    ["another candidate", "B", false],
  ])("a voter grants at most one vote per term (already voted for: %s)", (_whom, votedFor, granted) => {
    const node = new Solo({ term: 3, ...(votedFor === null ? {} : { votedFor }) });
    const work = node.receive(requestVote("A", 3, [1, 1]));
    const answers = [...sent(work, "RequestVoteResponse"), ...held(work, "RequestVoteResponse")];
    expect(answers).toMatchObject([{ to: "A", voteGranted: granted, term: 3 }]);
    // Only a new vote needs a disk write, because an earlier vote is already durable.
    expect(work.persist === null).toBe(votedFor !== null);
  });

  test("a voter persists its vote before it sends it", () => {
    const work = new Solo().receive(requestVote("A", 5, [1, 1]));
    expect(work.persist?.hardState).toEqual({ term: 5, votedFor: "A" });
    expect(work.send).toEqual([]);
    expect(held(work, "RequestVoteResponse")).toHaveLength(1);
  });

  test("a voter rejects a second candidate even before its first vote is durable", () => {
    const node = new Solo();
    node.receive(requestVote("A", 2, [1, 1]));
    const work = node.receive(requestVote("B", 2, [1, 1]));
    expect(held(work, "RequestVoteResponse")).toMatchObject([{ to: "B", voteGranted: false }]);
  });

  test("a voter resets its election timer when it grants a vote, but not when it rejects one in its own term", () => {
    const node = new Solo({ log: [1, 1], term: 1 });
    const { deadline } = node.work;
    node.sleep(100);
    expect(node.receive(requestVote("A", 1, [1, 1])).deadline).toBe(deadline);
    expect(node.receive(requestVote("A", 1, [2, 1])).deadline).toBeGreaterThanOrEqual(600);
  });

  // Paper 5.4.1: the later last term wins, regardless of length; within one term the longer log wins.
  test.each([
    [[1, 1], [2, 1], true],
    [[1, 1], [1, 1], false],
    [[1, 1, 1], [2, 1], false],
    [[1, 1, 1], [1, 2], true],
    [[1, 2], [9, 1], false],
    [[1, 2], [2, 2], true],
    [[1, 1, 2], [2, 2], false],
  ] as const)(
    "a voter grants its vote only to an up-to-date candidate (own log %j, candidate's last entry %j)",
    (log, last, granted) => {
      for (const preVote of [false, true]) {
        const node = new Solo({ log, term: 3 });
        const work = node.receive(requestVote("A", 4, last, { preVote }));
        const [answer] = [...sent(work, "RequestVoteResponse"), ...held(work, "RequestVoteResponse")];
        expect(answer?.voteGranted).toBe(granted);
      }
    },
  );

  test("a voter grants its vote to a candidate that is not in its own configuration", () => {
    const work = new Solo().receive(requestVote("X", 2, [1, 1]));
    expect(held(work, "RequestVoteResponse")).toMatchObject([{ to: "X", voteGranted: true }]);
  });
});

test.each([2, 3])("an AppendEntries of term %i makes a candidate of term 2 a follower", (term) => {
  const node = candidate();
  node.receive(append("A", term, [1, 1]));
  expect(node.view).toMatchObject({ role: "Follower", term, leader: "A" });
});

test("a candidate requests real votes only after its log is durable", () => {
  const node = new Solo();
  const { persist } = node.receive(append("A", 1, [1, 1], [{ index: 2, term: 1, kind: "command", size: 1 }]));
  node.timeout();
  // A pre-vote promises nothing, so it does not wait for the disk.
  expect(sent(node.work, "RequestVote")).toMatchObject([{ preVote: true, lastLogIndex: 2 }, { to: "B" }]);
  const work = node.receive(preVoteReply("B", 2, true));
  expect(sent(work, "RequestVote")).toEqual([]);
  expect(held(work, "RequestVote")).toMatchObject([{ lastLogIndex: 2 }, { lastLogIndex: 2 }]);
  expect(persist?.number).toBeLessThan(work.persist?.number ?? 0);
});

test("a node does not campaign if its configuration omits it or lists it with another store id", () => {
  for (const id of ["A", "N"]) {
    const node = new Solo({ peers: ["A"] });
    const slots = [{ id, storeId: "another", address: "" }];
    const configuration = { clusterId: "cluster", slots };
    node.receive(
      append("A", 1, [1, 1], [{ index: 2, term: 1, kind: "configuration", size: 1, configuration }]),
    );
    node.timeout();
    expect(sent(node.work, "RequestVote")).toEqual([]);
    expect(node.work.deadline).toBeGreaterThan(node.now);
  }
});
