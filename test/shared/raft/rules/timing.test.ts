import { describe, expect, test } from "vitest";
import { ack, append, preVoteReply, requestVote } from "../support/messages.ts";
import { candidate, leader, Solo, sent } from "../support/solo.ts";

/**
 * Tests Raft's timers: election timeouts (paper 5.2 and 9.3), check-quorum (thesis 6.2), announced heartbeat intervals, lost
 * connections, and timers that fire late.
 */

describe("an election timeout", () => {
  const followerDraw = (seed: number) => new Solo({ seed }).work.deadline;
  const candidateDraw = (seed: number) => {
    const node = candidate({ seed });
    return node.work.deadline - node.now;
  };

  test.each([
    ["a follower", followerDraw],
    ["a candidate", candidateDraw],
  ])("the election timeout of %s is spread between its minimum and maximum", (_who, drawn) => {
    const tenths = new Set<number>();
    for (let seed = 1; seed < 400; seed++) {
      const ms = drawn(seed * 0x9e3779b9);
      expect(ms).toBeGreaterThanOrEqual(500);
      expect(ms).toBeLessThan(1000);
      tenths.add(Math.floor((ms - 500) / 50));
    }
    expect(tenths.size).toBe(10);
  });

  test("the two earliest election timeouts of five nodes are usually at least 10 ms apart", () => {
    let close = 0;
    for (let round = 0; round < 1000; round++) {
      const [one = 0, two = 0] = Array.from({ length: 5 }, (_, i) =>
        followerDraw((round * 5 + i + 1) * 0x85ebca6b),
      ).sort((a, b) => a - b);
      if (two - one < 10) close++;
    }
    expect(close).toBeLessThan(300);
  });

  test("the election timeout is randomised again at every reset", () => {
    const node = new Solo();
    const draws = Array.from({ length: 20 }, () => node.receive(append("A", 1, [1, 1])).deadline);
    expect(new Set(draws).size).toBe(20);
  });
});

test("a timer event that arrives before its deadline does not change the Raft state", () => {
  const node = new Solo();
  node.now = node.work.deadline - 1;
  node.step({ type: "unreachable", peer: "A" });
  const before = node.core.encode();
  node.step({ type: "deadline" });
  expect(node.core.encode()).toBe(before);
  const leading = leader();
  expect(leading.step({ type: "deadline" }).send).toEqual([]);
});

describe("the leader's announced heartbeat", () => {
  test.each([
    [0, 500],
    [100, 500],
    [166, 500],
    [200, 600],
    [1000, 3000],
  ])(
    "an announced heartbeat interval of %i ms gives followers an election timeout of at least %i ms",
    (heartbeatMs, least) => {
      const node = new Solo();
      for (let i = 0; i < 50; i++) {
        const { deadline } = node.receive(append("A", 1, [1, 1], [], { heartbeatMs }));
        expect(deadline).toBeGreaterThanOrEqual(least);
        expect(deadline).toBeLessThan(2 * least);
      }
      expect(node.core.electionTimeoutMs()).toBe(least);
    },
  );

  test("a leader announces its heartbeat interval, and derives its own election timeout from it", () => {
    const node = leader({ settings: { heartbeatMs: 400 } });
    expect(sent(node.timeout(), "AppendEntries")[0]).toMatchObject({ heartbeatMs: 400 });
    expect(node.core.electionTimeoutMs()).toBe(1200);
  });
});

describe("check-quorum", () => {
  test("a leader that hears from no follower steps down after exactly the minimum election timeout", () => {
    const node = leader();
    const since = node.now;
    for (let i = 0; i < 10 && node.view.role === "Leader"; i++) node.timeout();
    expect(node.now - since).toBe(500);
    expect(node.work.trace).toContainEqual({ type: "stepped-down", term: 2, cause: "no-quorum" });
  });

  test("a leader that hears from one of two followers stays leader, even if no entry is acknowledged", () => {
    const node = leader();
    for (let i = 0; i < 30; i++) {
      node.timeout();
      node.receive(ack("A", 2, 0));
    }
    expect(node.view.role).toBe("Leader");
  });

  test("a leader that hears from only one of four followers steps down", () => {
    const node = leader({ peers: ["A", "B", "C", "D"] });
    for (let i = 0; i < 6; i++) {
      node.receive(ack("A", 2, 2));
      node.timeout();
    }
    expect(node.view.role).toBe("Follower");
  });

  test("the leader of a single-node cluster never steps down", () => {
    const node = leader({ peers: [] });
    for (let i = 0; i < 30; i++) node.timeout();
    expect(node.view.role).toBe("Leader");
  });

  test("a leader records when it last heard from a majority", () => {
    const node = leader();
    const heard = node.now;
    node.timeout();
    expect(node.core.contactAt()).toBe(heard);
    node.receive(ack("B", 2, 2));
    expect(node.core.contactAt()).toBe(node.now);
  });
});

describe("a lost connection to the leader", () => {
  const follower = () => {
    const node = new Solo();
    node.receive(append("A", 1, [1, 1]));
    return node;
  };
  const lost = { type: "peer-lost", peer: "A" } as const;

  test("a follower that loses its connection to the leader forgets it, and starts a pre-vote within 20 ms", () => {
    const node = follower();
    expect(node.step(lost).deadline - node.now).toBeLessThan(20);
    expect(node.view.leader).toBeNull();
    expect(sent(node.timeout(), "RequestVote")).toMatchObject([{ preVote: true }, { preVote: true }]);
    expect(node.view.term).toBe(1);
  });

  test("after losing its leader, a follower retries the pre-vote every few milliseconds for an election timeout", () => {
    const node = follower();
    node.step(lost);
    let tries = 0;
    while (node.timeout().deadline - node.now < 100 && tries < 100) tries++;
    expect(node.now).toBeGreaterThanOrEqual(490);
    expect(node.now).toBeLessThan(540);
    expect(tries).toBeGreaterThan(15);
  });

  test("a follower returns to the normal election timeout if its lost leader sends again", () => {
    const node = follower();
    node.step(lost);
    expect(node.receive(append("A", 1, [1, 1])).deadline).toBeGreaterThanOrEqual(500);
    node.timeout();
    // After the next timeout, the follower waits a full election timeout instead of retrying quickly.
    expect(node.work.deadline - node.now).toBeGreaterThanOrEqual(500);
  });

  test("a follower that has lost its connection to the leader grants a pre-vote at once", () => {
    const node = follower();
    node.step(lost);
    node.receive(requestVote("B", 2, [1, 1], { preVote: true }));
    expect(node.work.trace).toContainEqual({ type: "vote-granted", term: 2, to: "B", preVote: true });
  });

  test("if two followers with equal logs lose the leader together, the lower id wins the pre-vote", () => {
    for (const [rival, last, granted] of [
      ["A2", [1, 1], true],
      ["Z", [1, 1], false],
      ["Z", [2, 1], true],
      ["A2", [0, 0], false],
    ] as const) {
      const node = follower();
      node.step(lost);
      node.timeout();
      const work = node.receive(requestVote(rival, 2, last, { preVote: true }));
      expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: granted }]);
      // A node that grants the pre-vote waits long enough for the rival to be elected, and does not become a candidate
      // itself.
      if (granted) expect(work.deadline - node.now).toBeGreaterThanOrEqual(20);
      node.receive(preVoteReply("B", 2, true));
      expect(node.view.role).toBe(granted ? "Follower" : "Candidate");
    }
  });

  test("after a leader is lost, the follower with the lower id wins pre-vote ties for at most one election timeout", () => {
    const node = follower();
    node.step(lost);
    node.timeout();
    for (let i = 0; i < 100 && node.work.deadline - node.now < 100; i++) node.timeout();
    node.timeout();
    node.receive(requestVote("Z", 2, [1, 1], { preVote: true }));
    expect(node.work.trace).toContainEqual({ type: "vote-granted", term: 2, to: "Z", preVote: true });
  });

  test("a lost connection is ignored if it was not to the leader, or if this node is the leader", () => {
    const node = follower();
    const before = node.core.encode();
    node.step({ type: "peer-lost", peer: "B" });
    expect(node.core.encode()).toBe(before);
    const leading = leader();
    expect(leading.step(lost).trace).toEqual([]);
  });
});

describe("a timer that fires more than a heartbeat late", () => {
  test("an election timer that fires late postpones the election once, by one heartbeat", () => {
    const node = new Solo();
    node.now = node.work.deadline + 101;
    expect(node.step({ type: "deadline" }).trace).toMatchObject([{ type: "late-wake", lateMs: 101 }]);
    expect(node.work.deadline).toBe(node.now + 100);
    node.now = node.work.deadline + 101;
    expect(sent(node.step({ type: "deadline" }), "RequestVote")).toHaveLength(2);
  });

  test("an election timer that fires late postpones the election every time, if the leader was heard in between", () => {
    const node = new Solo();
    for (let i = 0; i < 3; i++) {
      node.now = node.work.deadline + 5000;
      expect(node.step({ type: "deadline" }).trace).toMatchObject([{ type: "late-wake" }]);
      node.receive(append("A", 1, [1, 1]));
    }
  });

  test("an election timer that is at most one heartbeat late starts the election", () => {
    const node = new Solo();
    node.now = node.work.deadline + 100;
    expect(sent(node.step({ type: "deadline" }), "RequestVote")).toHaveLength(2);
  });

  test("a leader whose timer fires late does not step down, and sends heartbeats at once", () => {
    const node = leader();
    node.now += 60_000;
    const work = node.step({ type: "deadline" });
    expect(node.view.role).toBe("Leader");
    expect(sent(work, "AppendEntries")).toHaveLength(2);
  });

  test("a leader without a quorum steps down even if its timer is always late", () => {
    const node = leader();
    for (let i = 0; i < 12; i++) {
      node.now = node.work.deadline + 150;
      node.step({ type: "deadline" });
    }
    expect(node.view.role).toBe("Follower");
  });

  test("if the leader's timer fires late, the deadline of its leadership transfer is extended", () => {
    const node = leader();
    node.propose();
    node.step({ type: "transfer", to: "A" });
    node.now += 60_000;
    node.step({ type: "deadline" });
    expect(sent(node.receive(ack("A", 2, 3)), "TimeoutNow")).toHaveLength(1);
  });
});

test("a clock that goes back is treated as standing still", () => {
  const node = new Solo();
  node.sleep(400);
  node.receive(append("A", 1, [1, 1]));
  node.now = 0;
  node.receive(preVoteReply("B", 2, true));
  expect(node.work.deadline).toBeGreaterThanOrEqual(900);
});
