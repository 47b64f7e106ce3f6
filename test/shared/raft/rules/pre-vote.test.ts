import { expect, test } from "vitest";
import { append, preVoteReply, requestVote, voteReply } from "../support/messages.ts";
import { candidate, leader, Solo, sent } from "../support/solo.ts";

/** Pre-vote and stickiness: thesis 9.6 and 4.2.3. */

test("a pre-vote changes neither term nor vote, at the pre-candidate or the voter", () => {
  const asker = new Solo();
  expect(asker.timeout().persist).toBeNull();
  expect(asker.view).toMatchObject({ role: "Follower", term: 1, leader: null });
  const voter = new Solo();
  const work = voter.receive(requestVote("A", 2, [1, 1], { preVote: true }));
  expect(work.persist).toBeNull();
  expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: true, term: 1, requestTerm: 2 }]);
  expect(voter.view.term).toBe(1);
  // A voter may grant pre-votes to several nodes.
  expect(
    sent(voter.receive(requestVote("B", 2, [1, 1], { preVote: true })), "RequestVoteResponse"),
  ).toMatchObject([{ to: "B", voteGranted: true }]);
});

test("a pre-vote does not reset the voter's election timer", () => {
  const voter = new Solo();
  const { deadline } = voter.work;
  voter.sleep(100);
  expect(voter.receive(requestVote("A", 2, [1, 1], { preVote: true })).deadline).toBe(deadline);
});

test("a pre-vote for an old term is rejected with the voter's term, which the pre-candidate adopts", () => {
  const voter = new Solo({ term: 7 });
  const work = voter.receive(requestVote("A", 2, [9, 9], { preVote: true }));
  expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: false, term: 7, requestTerm: 2 }]);
  const asker = new Solo();
  asker.timeout();
  asker.receive(voteReply("A", 7, false, { preVote: true, requestTerm: 2 }));
  expect(asker.view).toMatchObject({ role: "Follower", term: 7 });
});

test.each([
  ["pre-votes for another term", voteReply("A", 1, true, { requestTerm: 3, preVote: true })],
  ["real votes", voteReply("A", 1, true, { requestTerm: 2 })],
  ["pre-votes from a non-member", preVoteReply("X", 2, true)],
])("%s do not make a pre-candidate a candidate", (_what, message) => {
  const node = new Solo({ term: 1 });
  node.timeout();
  node.receive(message);
  expect(node.view).toMatchObject({ role: "Follower", term: 1 });
});

test("granted pre-votes do not count as a candidate's votes", () => {
  const node = candidate();
  node.receive(preVoteReply("A", 2, true), preVoteReply("B", 2, true));
  expect(node.view.role).toBe("Candidate");
});

test("a pre-candidate still grants votes and follows a leader of its term", () => {
  const node = new Solo();
  node.timeout();
  node.receive(requestVote("A", 1, [1, 1]));
  node.receive(preVoteReply("A", 2, true));
  expect(node.view).toMatchObject({ role: "Follower", term: 1 });
  node.timeout();
  node.receive(append("B", 1, [1, 1]));
  node.receive(preVoteReply("A", 2, true));
  expect(node.view).toMatchObject({ role: "Follower", term: 1, leader: "B" });
});

test("a leader refuses pre-votes and votes, even for a later term", () => {
  const node = leader();
  const work = node.receive(requestVote("A", 9, [9, 9], { preVote: true }), requestVote("A", 9, [9, 9]));
  expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: false }, { voteGranted: false }]);
  expect(node.view).toMatchObject({ role: "Leader", term: 2 });
});

test.each([false, true])(
  "a follower rejects candidates if it heard its leader within the minimum election timeout (pre-vote: %s)",
  (preVote) => {
    for (const [silence, sticks] of [
      [0, true],
      [499, true],
      [500, false],
    ] as const) {
      const node = new Solo();
      node.receive(append("A", 1, [1, 1]));
      node.sleep(silence);
      node.receive(requestVote("B", 2, [1, 1], { preVote }));
      const granted = node.work.trace.some(({ type }) => type === "vote-granted");
      expect(granted).toBe(!sticks);
      expect(node.view.term).toBe(sticks || preVote ? 1 : 2);
    }
  },
);

test("a candidate of a leadership transfer gets a vote at once (thesis 3.10)", () => {
  const node = new Solo();
  node.receive(append("A", 1, [1, 1]));
  node.receive(requestVote("B", 2, [1, 1], { leadershipTransfer: true }));
  expect(node.work.trace).toContainEqual({ type: "vote-granted", term: 2, to: "B", preVote: false });
});

test("a granted pre-vote overrides the same voter's rejection of an earlier attempt", () => {
  const node = new Solo();
  node.timeout();
  node.receive(preVoteReply("A", 2, false), preVoteReply("B", 2, false));
  node.receive(preVoteReply("A", 2, true));
  expect(node.view).toMatchObject({ role: "Candidate", term: 2 });
});

test("after a lost pre-vote, a node waits for its election timeout before it retries", () => {
  const node = new Solo();
  node.timeout();
  node.receive(preVoteReply("A", 2, false), preVoteReply("B", 2, false));
  expect(node.work.deadline - node.now).toBeGreaterThanOrEqual(500);
});
