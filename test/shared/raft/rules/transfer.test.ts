import { describe, expect, test } from "vitest";
import type { RaftEvent } from "../../../../shared/raft/types.ts";
import { ack, append, requestVote } from "../support/messages.ts";
import { leader, Solo, sent } from "../support/solo.ts";

/** Tests leadership transfer (thesis 3.10), including the transfer by a leader whose disk stalls. */

const transfer = (to?: string): RaftEvent =>
  to === undefined ? { type: "transfer" } : { type: "transfer", to };

test("a transfer target gets TimeoutNow at once if it is up to date, and otherwise when it has caught up", () => {
  const node = leader();
  expect(node.step(transfer("A")).send).toMatchObject([{ type: "TimeoutNow", to: "A", term: 2 }]);
  const behind = leader();
  behind.propose();
  expect(sent(behind.step(transfer("A")), "TimeoutNow")).toEqual([]);
  expect(sent(behind.receive(ack("B", 2, 3)), "TimeoutNow")).toEqual([]);
  expect(sent(behind.receive(ack("A", 2, 3)), "TimeoutNow")).toHaveLength(1);
  // TimeoutNow is sent only once, even if the acknowledgement is repeated.
  expect(sent(behind.receive(ack("A", 2, 3)), "TimeoutNow")).toEqual([]);
});

test("a leader rejects proposals and requests for unclaimed voter slots during a leadership transfer", () => {
  const node = leader();
  node.propose();
  node.step(transfer("A"));
  expect([node.propose(), node.result][1]).toEqual({ accepted: false, reason: "transferring" });
  node.step({ type: "claim", member: { id: "C", storeId: "store-C", address: "" } });
  expect(node.result.accepted).toBe(false);
});

test("a leader aborts a transfer after an election timeout, and stays leader", () => {
  const node = leader();
  node.step(transfer("A"));
  const until = node.now + 500;
  for (let i = 0; i < 20 && node.now < until; i++) {
    node.receive(ack("A", 2, 2), ack("B", 2, 2));
    node.timeout();
  }
  expect(node.work.trace).toContainEqual({ type: "transfer-aborted", to: "A" });
  node.propose();
  expect(node.result.accepted).toBe(true);
});

test("a second transfer request during a transfer is ignored", () => {
  const node = leader();
  node.propose();
  node.step(transfer("A"));
  expect(node.step(transfer("B")).trace).toEqual([]);
});

test("without a named target, leadership goes to the follower that is furthest along", () => {
  const node = leader();
  node.propose();
  node.receive(ack("B", 2, 3));
  node.persist();
  expect(node.step(transfer()).trace).toEqual([{ type: "transfer-started", to: "B" }]);
});

test.each(["X", "N"])("a leader starts no transfer to %s, which is not one of its followers", (to) => {
  const node = leader();
  expect(node.step(transfer(to)).trace).toEqual([]);
  expect(new Solo().step(transfer("A")).send).toEqual([]);
});

test("no leadership transfer starts to a target that has not answered for an election timeout", () => {
  const node = leader({ peers: ["A", "B", "C", "D"] });
  for (let i = 0; i < 5; i++) {
    node.timeout();
    node.receive(ack("B", 2, 2), ack("C", 2, 2));
  }
  expect(node.step(transfer("A")).trace).toEqual([]);
  expect(node.step(transfer("B")).trace).toEqual([{ type: "transfer-started", to: "B" }]);
});

test("a leader that is deposed before it has sent TimeoutNow reports the transfer as aborted", () => {
  const node = leader();
  node.propose();
  node.step(transfer("A"));
  expect(node.receive(append("B", 3, [2, 2])).trace).toContainEqual({ type: "transfer-aborted", to: "A" });
});

test("after TimeoutNow the target campaigns at once, without a pre-vote, and marks its requests as a transfer", () => {
  const node = new Solo();
  node.receive(append("A", 1, [1, 1]));
  const work = node.receive({ type: "TimeoutNow", from: "A", to: "N", term: 1 });
  expect(node.view).toMatchObject({ role: "Candidate", term: 2 });
  expect(sent(work, "RequestVote")).toMatchObject([
    { preVote: false, leadershipTransfer: true, term: 2 },
    { preVote: false, leadershipTransfer: true, term: 2 },
  ]);
});

test.each([
  ["from a node other than the leader", "B", 1],
  ["of an earlier term", "A", 0],
  ["of a later term than the follower's", "A", 2],
])("a TimeoutNow %s is ignored", (_what, from, term) => {
  const node = new Solo();
  node.receive(append("A", 1, [1, 1]));
  expect(node.receive({ type: "TimeoutNow", from, to: "N", term }).send).toEqual([]);
  expect(node.view).toMatchObject({ role: "Follower", term: 1, leader: "A" });
});

test("the old leader votes for the target of its leadership transfer", () => {
  const node = leader();
  node.step(transfer("A"));
  const work = node.receive(requestVote("A", 3, [2, 2], { leadershipTransfer: true }));
  expect(work.trace).toContainEqual({ type: "vote-granted", term: 3, to: "A", preVote: false });
});

test("a leader whose disk stalls sends TimeoutNow without waiting for replication, and rejects proposals", () => {
  const node = leader();
  node.propose();
  const work = node.step({ type: "storage-stalled" });
  expect(sent(work, "TimeoutNow")).toMatchObject([{ to: "A" }]);
  node.propose();
  expect(node.result).toEqual({ accepted: false, reason: "stalled" });
});

test("a leader whose disk has stalled steps down if its leadership transfer times out", () => {
  const node = leader();
  node.propose();
  node.step({ type: "storage-stalled" });
  const until = node.now + 500;
  for (let i = 0; i < 20 && node.now < until; i++) {
    node.receive(ack("A", 2, 2), ack("B", 2, 2));
    node.timeout();
  }
  expect(node.work.trace).toContainEqual({ type: "stepped-down", term: 2, cause: "storage-stalled" });
});

test("a leader whose disk stalls during a transfer sends TimeoutNow at once", () => {
  const node = leader();
  node.propose();
  expect(sent(node.step(transfer("A")), "TimeoutNow")).toEqual([]);
  expect(sent(node.step({ type: "storage-stalled" }), "TimeoutNow")).toMatchObject([{ to: "A" }]);
});

test("a node with a stalled disk grants no votes or pre-votes and does not campaign, until a write succeeds", () => {
  const node = new Solo();
  node.step({ type: "storage-stalled" });
  expect(
    node.receive(requestVote("A", 2, [1, 1]), requestVote("A", 2, [1, 1], { preVote: true })),
  ).toMatchObject({
    send: [],
    sendAfter: [],
    persist: null,
  });
  expect(node.timeout().send).toEqual([]);
  node.receive(append("A", 1, [1, 1], [{ index: 2, term: 1, kind: "command", size: 1 }]));
  node.persist();
  expect(sent(node.timeout(), "RequestVote")).toHaveLength(2);
});

test("a pre-vote that is won while the disk is stalled raises no term", () => {
  const node = new Solo();
  node.timeout();
  node.step({ type: "storage-stalled" });
  node.receive({ ...requestVoteAnswer("A"), voteGranted: true });
  expect(node.view.term).toBe(1);
});

function requestVoteAnswer(from: string) {
  return {
    type: "RequestVoteResponse",
    from,
    to: "N",
    term: 1,
    requestTerm: 2,
    voteGranted: true,
    preVote: true,
  } as const;
}

describe("a leader of low priority", () => {
  const settings = { electionPriority: "low" } as const;

  test("a low-priority leader under load transfers to a follower that is at most one heartbeat behind", () => {
    const node = leader({ settings });
    let work = node.work;
    for (let beat = 0; beat < 3 && sent(work, "TimeoutNow").length === 0; beat++) {
      const before = node.view.lastIndex;
      node.propose(5);
      node.persist();
      // A has all entries but also has low priority. B has the entries of the previous heartbeat.
      node.receive(ack("A", node.view.term, node.view.lastIndex, { lowPriority: true }));
      node.receive(ack("B", node.view.term, before));
      work = node.timeout();
      if (work.trace.some(({ type }) => type === "transfer-started")) break;
    }
    expect(work.trace).toContainEqual({ type: "transfer-started", to: "B" });
  });

  test("a low-priority leader does not transfer to a lagging or low-priority follower", () => {
    const node = leader({ settings });
    for (let beat = 0; beat < 5; beat++) {
      node.propose(5);
      node.persist();
      node.receive(ack("A", node.view.term, node.view.lastIndex, { lowPriority: true }));
      node.receive(ack("B", node.view.term, 2));
      expect(node.timeout().trace.map(({ type }) => type)).not.toContain("transfer-started");
    }
  });
});

test("of two equally up-to-date followers, a transfer chooses the one with normal priority", () => {
  const node = leader();
  node.receive(ack("A", node.view.term, node.view.lastIndex, { lowPriority: true }));
  node.receive(ack("B", node.view.term, node.view.lastIndex));
  expect(node.step({ type: "transfer" }).trace).toContainEqual({ type: "transfer-started", to: "B" });
});

describe("a transfer without a target, when A has low priority and the longest log", () => {
  /** Returns the target after 40 heartbeats under load. `ackOfB` returns what B acknowledges, or null for silence. */
  function targetIf(ackOfB: (lastIndex: number) => number | null, event = transfer()): unknown {
    const node = leader();
    for (let beat = 0; beat < 40; beat++) {
      node.timeout();
      node.propose(5);
      node.persist();
      const { term, lastIndex } = node.view;
      node.receive(ack("A", term, lastIndex, { lowPriority: true }));
      const index = ackOfB(lastIndex);
      if (index !== null) node.receive(ack("B", term, index));
    }
    return node.step(event).trace.find((trace) => trace.type === "transfer-started")?.to;
  }

  test("chooses a normal voter that is a little behind", () => {
    expect(targetIf((last) => last - 1)).toBe("B");
  });

  test("chooses A if the normal voter is far behind, or silent", () => {
    expect([targetIf(() => 2), targetIf(() => null)]).toEqual(["A", "A"]);
  });

  test("still chooses A if it is named", () => {
    expect(targetIf((last) => last, transfer("A"))).toBe("A");
  });
});
