import { describe, expect, test } from "vitest";
import type { RaftEvent } from "../../../../shared/raft/types.ts";
import type { Cluster } from "../support/cluster.ts";
import { evicted, hibernating } from "../support/hibernating.ts";
import { ack, append, requestVote, voteReply } from "../support/messages.ts";
import { configurationEntry, configurationOf, entriesOf } from "../support/settings.ts";
import type { SoloOptions } from "../support/solo.ts";
import { leader, Solo, sent } from "../support/solo.ts";

/**
 * Tests when a hibernating cluster quiesces, including after failures. `Cluster.run` throws if timers keep
 * firing without end.
 */

const command: RaftEvent = { type: "propose", proposals: [{ size: 1, data: "x" }] };
const quiescedOnes = ({ machines }: Cluster) =>
  [...machines.values()].flatMap(({ id, core }) => (core?.quiet ? [id] : [])).join("");

describe("an idle cluster", () => {
  test("an idle hibernating cluster quiesces at its idle deadline, before the next heartbeat", () => {
    const cluster = evicted("ABC");
    cluster.step("A", command);
    cluster.run(29);
    expect(quiescedOnes(cluster)).toBe("");
    cluster.run(1);
    expect(quiescedOnes(cluster)).toBe("ABC");
    expect(cluster.core("A").isAnyBehind).toBe(false);
  });

  test("followers learn the commit index from the leader's request to quiesce", () => {
    const cluster = evicted("ABC", "ABC", { A: { commitNoticeMs: 50 } });
    cluster.step("A", command);
    cluster.run(29);
    expect(cluster.core("B").view().commitIndex).toBe(1);
    cluster.run(1);
    expect(cluster.core("B").view()).toMatchObject({ commitIndex: 2, quiet: true });
  });

  test("an idle single-member cluster also quiesces", () => {
    const cluster = evicted("A");
    cluster.step("A", command);
    cluster.run(30);
    expect(cluster.core("A").view()).toMatchObject({ commitIndex: 2, quiet: true });
  });

  test.each<[string, (node: Solo) => unknown]>([
    ["its followers have not answered the request", (node) => node.timeout()],
    ["an entry is not durable", (node) => node.propose()],
    ["a follower lacks an entry", (node) => [node.propose(), node.persist(), node.receive(ack("A", 2, 3))]],
    ["a read is not confirmed", (node) => node.step({ type: "read", readId: 7 })],
    ["it hands over", (node) => node.step({ type: "transfer" })],
  ])("a leader sets no idle deadline before its next heartbeat while %s", (_what, disturb) => {
    const node = leader({ settings: hibernating });
    expect(node.work.deadline).toBe(node.now + 30);
    disturb(node);
    expect(node.work.deadline).toBe(node.now + 100);
  });

  test("a leader repeats its request to quiesce after the idle time if a follower refuses", () => {
    const node = leader({ settings: hibernating });
    const [asked] = sent(node.timeout(), "AppendEntries");
    expect(asked?.quiesce).toBe(true);
    expect(node.receive(ack("A", 2, 2, { round: asked?.round ?? 0 })).deadline).toBe(node.now + 30);
  });

  test("a low-priority leader transfers leadership before the cluster quiesces", () => {
    const cluster = evicted("ABC", "ABC", { A: { electionPriority: "low" } });
    cluster.step("A", command);
    cluster.run(60);
    expect(cluster.core("A").view()).toMatchObject({ leader: "B", term: 2 });
    expect(quiescedOnes(cluster)).toBe("ABC");
  });
});

describe("a silent member", () => {
  test("a cluster quiesces without an unresponsive member one election timeout after it woke", () => {
    const cluster = evicted("ABC", "AB");
    cluster.run(60_000);
    cluster.step("A", command);
    cluster.run(499);
    expect(quiescedOnes(cluster)).toBe("");
    cluster.run(1);
    expect(quiescedOnes(cluster)).toBe("AB");
    expect(cluster.core("A").isAnyBehind).toBe(true);
  });

  test("a leader waits only once for an unresponsive member before quiescing, and catches it up when it returns", () => {
    const cluster = evicted("ABC", "AB");
    cluster.step("A", command);
    cluster.run(60_000);
    cluster.step("A", command);
    cluster.run(30);
    expect(quiescedOnes(cluster)).toBe("AB");
    cluster.start("C", 1, true);
    cluster.step("A", { type: "wake" });
    cluster.run(30);
    expect(cluster.core("C").view()).toMatchObject({ commitIndex: 3, quiet: true });
    expect(cluster.core("A").isAnyBehind).toBe(false);
  });

  /** Wakes A and passes it `event` every 10 ms, as a node does in each loop turn. Returns the milliseconds until A's log grew. */
  function raisedAfterMs(cluster: Cluster, event: RaftEvent): number {
    const began = cluster.now;
    const { lastIndex } = cluster.core("A").view();
    cluster.step("A", { type: "wake" });
    while (cluster.core("A").view().lastIndex === lastIndex && cluster.now < began + 2000) {
      cluster.step("A", event);
      cluster.run(9);
      cluster.now++;
      cluster.step("A", { type: "deadline" });
      cluster.step("A", event);
    }
    return cluster.now - began;
  }

  const level: RaftEvent = { type: "level", level: 2, knownBy: ["A", "B"] };

  test.each<[RaftEvent, object]>([
    [level, { level: 2 }],
    [{ type: "state-machine-version", version: 3, knownBy: ["A", "B"] }, { stateMachineVersion: 3 }],
  ])("an unresponsive member delays a $type change by one election timeout", (event, raised) => {
    const cluster = evicted("ABC", "AB");
    cluster.run(60_000);
    expect(raisedAfterMs(cluster, event)).toBe(500);
    expect(cluster.core("A").configuration).toMatchObject(raised);
  });

  test("a cluster with an unresponsive member stays awake until its cluster version has risen", () => {
    const cluster = evicted("ABC", "AB");
    cluster.step("A", command);
    cluster.run(60_000);
    expect(raisedAfterMs(cluster, level)).toBe(500);
  });

  test("an unclaimed voter slot counts as a lagging member, but does not delay a cluster version change", () => {
    const cluster = evicted("AB", "");
    const log = [configurationEntry(1, 1, configurationOf(["A", "B"], ["C"]))];
    for (const { disk } of cluster.machines.values()) disk.image = { ...disk.image, log };
    for (const id of "AB") cluster.start(id, 1, true);
    expect(cluster.core("A").isAnyBehind).toBe(true);
    expect(cluster.core("B").isAnyBehind).toBe(false);
    expect(raisedAfterMs(cluster, level)).toBe(10);
  });
});

describe("a member without a leader", () => {
  function leaderless(options: SoloOptions = {}): Solo {
    return new Solo({ log: [1, 1], commit: 1, settings: hibernating, ...options });
  }

  function givesUpAt(node: Solo): number {
    while (!node.core.quiet && node.now < 60_000) node.timeout();
    return node.now;
  }

  test("a member without a leader quiesces after 10 s, and searches for another 10 s after each wake", () => {
    const node = leaderless();
    expect(givesUpAt(node)).toBe(10_000);
    expect(node.work).toMatchObject({ trace: [{ type: "gave-up" }], deadline: Number.POSITIVE_INFINITY });
    expect([node.view.role, node.core.hasGivenUp]).toEqual(["Follower", true]);
    node.sleep(5000);
    node.step({ type: "wake" });
    expect(node.core.hasGivenUp).toBe(false);
    expect(givesUpAt(node)).toBe(25_000);
  });

  test("a member that started quiesced does not count as having given up on finding a leader", () => {
    expect(leaderless({ quiet: true }).core.hasGivenUp).toBe(false);
  });

  test("a waiting client restarts a member's 10 s search for a leader", () => {
    const node = leaderless();
    node.sleep(400);
    node.step({ type: "stay-awake" });
    expect(givesUpAt(node)).toBe(10_400);
  });

  test("a member's 10 s search for a leader starts when it loses its leader", () => {
    const node = leaderless();
    node.sleep(400);
    node.receive(append("A", 1, [2, 1]));
    node.timeout();
    const lostAt = node.now;
    expect(givesUpAt(node)).toBe(lostAt + 10_000);
  });

  test("a member of a non-hibernating cluster never stops searching for a leader", () => {
    expect(givesUpAt(leaderless({ settings: {} }))).toBeGreaterThanOrEqual(60_000);
  });

  test.each<[string, SoloOptions, number, boolean]>([
    ["stays quiet for a candidate that could win its vote", {}, 2, true],
    ["wakes for a candidate with a shorter log", {}, 1, false],
    ["wakes if it knows a leader", { leader: { id: "B", starts: 1 } }, 2, false],
    ["wakes in a cluster that does not hibernate", { settings: {} }, 2, false],
  ])("on a pre-vote request, a quiesced member %s", (_what, options, lastIndex, quiet) => {
    const node = leaderless({ quiet: true, ...options });
    const work = node.receive(requestVote("A", 2, [lastIndex, 1], { preVote: true }));
    expect(sent(work, "RequestVoteResponse")).toHaveLength(1);
    expect(node.core.quiet).toBe(quiet);
  });

  test.each(["AB", "BC"])(
    "if only %s of five members run, they quiesce again regardless of when each of them wakes",
    (minority) => {
      for (const first of minority) {
        for (const laterMs of [0, 5000, 10_500, 12_000]) {
          const cluster = evicted("ABCDE", minority);
          if (minority.includes("A")) cluster.step("A", command);
          cluster.step(first, { type: "wake" });
          cluster.run(laterMs);
          cluster.step(minority.replace(first, ""), { type: "wake" });
          cluster.run(25_000);
          expect(quiescedOnes(cluster)).toBe(minority);
        }
      }
    },
  );

  test("a minority with different logs quiesces too", () => {
    const cluster = evicted("ABCDE", "ABC");
    cluster.cut.add("A>C");
    cluster.step("A", command);
    cluster.settle();
    cluster.crash("A");
    cluster.run(25_000);
    cluster.step("C", { type: "wake" });
    cluster.run(5000);
    expect(quiescedOnes(cluster)).toBe("");
    cluster.run(20_000);
    expect(quiescedOnes(cluster)).toBe("BC");
  });
});

describe("a quiesced follower", () => {
  const follower = (options: SoloOptions = {}) =>
    new Solo({
      log: [1, 2, 2],
      commit: 3,
      leader: { id: "A", starts: 1 },
      quiet: true,
      settings: hibernating,
      ...options,
    });
  const repeated = append("A", 2, [1, 1], entriesOf([2], 2));

  test("a quiesced follower acknowledges duplicate entries without waking", () => {
    const node = follower();
    expect(node.receive(repeated).send).toMatchObject([{ success: true, matchIndex: 3 }]);
    expect(node.core.quiet).toBe(true);
  });

  test.each([
    ["a heartbeat", append("A", 2, [3, 2]), {}],
    ["a new entry", append("A", 2, [2, 2], entriesOf([2, 2], 3)), {}],
    ["entries that it does not know to be committed", repeated, { commit: 1 }],
    ["repeated entries of a later term", { ...repeated, term: 3 }, {}],
    ["repeated entries in a cluster that does not hibernate", repeated, { settings: {} }],
  ])("a quiesced follower wakes for %s", (_what, message, options) => {
    const node = follower(options);
    node.receive(message);
    expect(node.core.quiet).toBe(false);
  });
});

describe("a member that wakes and finds its leader gone", () => {
  const preVote = { preVote: true, term: 2, requestTerm: 3 };
  const preCandidate = (settings: NonNullable<SoloOptions["settings"]> = hibernating) => {
    const node = new Solo({ log: [1, 2, 2], commit: 3, quiet: true, settings });
    node.step({ type: "wake" });
    expect(sent(node.timeout(), "RequestVote")).toMatchObject([{ preVote: true }, { preVote: true }]);
    return node;
  };

  test.each([
    ["in a hibernating cluster does not wait", hibernating, 3],
    ["in any other cluster waits", {}, 2],
  ])("a woken pre-candidate %s for the pre-vote of an unreachable member", (_what, settings, term) => {
    const node = preCandidate(settings);
    node.receive(voteReply("B", 3, true, preVote));
    expect(node.core.term).toBe(2);
    node.step({ type: "unreachable", peer: "A" });
    expect(node.core.term).toBe(term);
  });

  test("a woken pre-candidate retries at once if a member that rejected it campaigns with a shorter log", () => {
    const node = preCandidate();
    const behind = requestVote("B", 3, [2, 2], { preVote: true });
    expect(node.receive(behind).deadline).toBeGreaterThan(node.now);
    node.receive(voteReply("B", 3, false, preVote));
    expect(node.receive(behind).deadline).toBe(node.now);
  });
});

describe.each([
  ["low", true],
  ["normal", false],
] as const)("an awake follower of %s priority", (electionPriority, isQuick) => {
  const follower = () => {
    const node = new Solo({ log: [1, 2, 2], commit: 3, settings: { ...hibernating, electionPriority } });
    node.receive(append("A", 2, [3, 2]));
    return node;
  };

  test(`an awake follower ${isQuick ? "gives up" : "keeps"} its leader after a failed RPC to it`, () => {
    const node = follower();
    node.step({ type: "unreachable", peer: "A" });
    expect(node.core.leader).toBe(isQuick ? null : "A");
  });

  test(`an awake follower ${isQuick ? "probes" : "trusts"} its leader when another member campaigns`, () => {
    const node = follower();
    const ask = () => node.receive(requestVote("B", 3, [3, 2], { preVote: true }));
    const work = ask();
    expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: false }]);
    expect(sent(work, "ReadIndex")).toHaveLength(isQuick ? 1 : 0);
    expect(sent(ask(), "ReadIndex")).toEqual([]);
  });
});

test("a member removal that waits for a voter's response keeps the cluster awake, so that the wait can end", () => {
  const node = leader({ settings: hibernating, level: 5 });
  node.step({ type: "remove", id: "A" });
  node.sleep(20);
  node.step({ type: "remove", id: "A" });
  expect(node.result).toEqual({ accepted: false, reason: "busy" });
  expect(node.work.deadline).toBe(node.now + 30);
});
