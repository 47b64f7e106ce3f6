import { describe, expect, test } from "vitest";
import type { Core, LeaderState } from "../../../../shared/raft/core.ts";
import { hasUsedUpRounds, roundsPerStart } from "../../../../shared/raft/hibernation.ts";
import type { ReadIndexRequest } from "../../../../shared/raft/types.ts";
import { ack, append, reject, self, voteReply } from "../support/messages.ts";
import type { SoloOptions } from "../support/solo.ts";
import { candidate, leader, Solo, sent, spans } from "../support/solo.ts";

/** How the leader of a hibernating cluster resumes its term. hibernation-sleep.test.ts: how the cluster sleeps. */

const settings = { hibernates: true };
const four = ["A", "B", "C", "D"];

/** N has led term 2 and starts again. */
function restarted(options: SoloOptions = {}): Solo {
  return new Solo({ log: [1, 2, 2], commit: 3, leader: { id: self, starts: 1 }, settings, ...options });
}

const appendsTo = (id: string, { work }: Solo) => spans(sent(work, "AppendEntries", id));
const roundOf = ({ work }: Solo) => sent(work, "AppendEntries")[0]?.round ?? 0;

describe("the leader of a term is stored", () => {
  test("by the winner with its first entry, and not before", () => {
    const node = new Solo({ settings });
    node.timeout();
    const standing = node.receive(voteReply("A", 1, true, { requestTerm: 2, preVote: true }));
    expect(standing.persist).toEqual({ number: 1, hardState: { term: 2, votedFor: self }, entries: [] });
    node.persist();
    const won = node.receive(voteReply("A", 2, true));
    expect(won.persist).toMatchObject({ leader: self, entries: [{ index: 2, kind: "noop" }] });
    node.persist();
    node.receive(ack("A", 2, 2));
    expect(node.propose().persist).not.toHaveProperty("leader");
  });

  test("by a follower once in each term, also without entries", () => {
    const node = new Solo({ settings });
    expect(node.receive(append("A", 1, [1, 1])).persist).toMatchObject({ leader: "A", entries: [] });
    expect(node.receive(append("A", 1, [1, 1])).persist).toBeNull();
    expect(node.receive(append("A", 2, [1, 1])).persist).toMatchObject({
      leader: "A",
      hardState: { term: 2 },
    });
  });

  test("not again after a start", () => {
    expect(restarted().work.persist).toBeNull();
    const follower = restarted({ leader: { id: "A", starts: 1 } });
    expect(follower.view).toMatchObject({ role: "Follower", leader: "A" });
    expect(follower.receive(append("A", 2, [3, 2])).persist).toBeNull();
  });

  test("not in a cluster that does not hibernate", () => {
    expect(new Solo().receive(append("A", 1, [1, 1])).persist).toBeNull();
  });
});

describe("a leader that starts again", () => {
  test("resumes its term without a new entry, and probes its followers at the end of its log", () => {
    const node = restarted();
    expect(node.view).toMatchObject({ role: "Leader", term: 2, lastIndex: 3 });
    expect(appendsTo("A", node)).toEqual(["3"]);
  });

  test("sends nothing while it is quiet", () => {
    const node = restarted({ quiet: true });
    expect(node.view.role).toBe("Leader");
    expect(node.work).toMatchObject({ send: [], deadline: Number.POSITIVE_INFINITY });
  });

  test.each<[string, SoloOptions]>([
    ["its cluster does not hibernate", { settings: {} }],
    ["its founding is not known to be committed", { commit: 0 }],
    ["its log has no entry of the term", { term: 3 }],
    ["it has used up its ranges of rounds", { leader: { id: self, starts: 2 ** 22 } }],
    [
      "it is no voter",
      { settings: { ...settings, id: "X" } as typeof settings, leader: { id: "X", starts: 1 } },
    ],
  ])("does not resume if %s", (_why, options) => {
    expect(restarted(options).view).toMatchObject({ role: "Follower", leader: null });
  });

  test("does not resume by its own vote", () => {
    expect(new Solo({ log: [1, 2], commit: 2, votedFor: self, settings }).view.role).toBe("Follower");
  });

  test("commits its log at once if it is the only voter", () => {
    expect(restarted({ peers: [], commit: 1 }).work.commit).toEqual({ first: 2, last: 3 });
  });

  test("assumes nothing of its followers: one that lacks entries gets them", () => {
    const node = restarted({ commit: 1 });
    expect(node.view.commitIndex).toBe(1);
    const work = node.receive({ ...reject("A", 2, 3, [1, 1]), round: roundOf(node) });
    expect(work.trace).toEqual([]);
    expect(appendsTo("A", node)).toEqual(["1: 2..3"]);
  });

  test("serves reads only when its whole log is committed", () => {
    const node = restarted({ commit: 1 });
    expect(node.core.leadsFrom).toBe(3);
    node.step({ type: "read", readId: 7 });
    node.timeout();
    expect(node.receive(ack("A", 2, 2, { round: roundOf(node) })).reads).toEqual([]);
    node.receive(ack("A", 2, 3));
    expect(node.receive(ack("A", 2, 3, { round: roundOf(node) })).reads).toEqual([
      { readId: 7, readIndex: 3 },
    ]);
  });

  test("takes no response to an earlier start for a confirmation", () => {
    const node = restarted({ leader: { id: self, starts: 2 } });
    node.step({ type: "read", readId: 7 });
    const round = roundOf(node);
    expect(node.receive(ack("A", 2, 3, { round: 2 * roundsPerStart - 1 })).reads).toEqual([]);
    expect(node.receive(ack("A", 2, 3, { round })).reads).toEqual([{ readId: 7, readIndex: 3 }]);
  });

  test("steps down before its rounds reach those of its next start", () => {
    // A fraction of a start stands for a billion rounds.
    const node = restarted({ leader: { id: self, starts: 2 - (2 ** 20 + 2) / roundsPerStart } });
    node.timeout();
    expect(node.view.role).toBe("Leader");
    node.timeout();
    expect(node.view).toMatchObject({ role: "Follower", term: 2, leader: null });
  });

  test("a leader that cannot resume has no such limit", () => {
    expect(hasUsedUpRounds({ settings: {} } as Core, { round: roundsPerStart - 1 } as LeaderState)).toBe(
      false,
    );
  });
});

describe("entries that are not durable at the leader", () => {
  test("are neither sent nor named", () => {
    const node = candidate({ settings });
    node.receive(voteReply("A", 2, true));
    expect(appendsTo("A", node)).toEqual(["1"]);
    node.persist();
    expect(appendsTo("A", node)).toEqual(["1: 2..2"]);
  });

  test("are not named to a new member", () => {
    const node = leader({ settings, level: 2 });
    node.propose(2);
    node.step({ type: "join", learner: { id: "L", storeId: "store-L", address: "http://l" } });
    node.timeout();
    expect(appendsTo("L", node)).toEqual(["2"]);
  });

  test("are not committed by acknowledgements, which are meant for a later instance", () => {
    const node = restarted();
    node.propose();
    node.receive(ack("A", 2, 4), ack("B", 2, 4));
    expect(node.view.commitIndex).toBe(3);
  });

  test("wake the followers when they are durable, without a heartbeat before them", () => {
    const node = restarted({ quiet: true });
    node.sleep(5000);
    expect(node.propose().send).toEqual([]);
    node.persist();
    expect(appendsTo("A", node)).toEqual(["3: 4..4"]);
  });

  test("do not hold back the heartbeat of a leader that is awake", () => {
    const node = restarted();
    node.sleep(100);
    node.step({ type: "deadline" }, { type: "propose", proposals: [{ size: 1 }] });
    expect(appendsTo("A", node)).toEqual(["3"]);
  });
});

describe("a follower's request for a read index", () => {
  const request = (from: string, term = 2): ReadIndexRequest => ({
    type: "ReadIndex",
    from,
    to: self,
    term,
    readId: 7,
  });
  const answers = ({ work }: Solo) => sent(work, "ReadIndexResponse").map(({ readIndex }) => readIndex);

  test("confirms the leader of three, without a round", () => {
    const node = restarted();
    node.receive(request("A"));
    expect(node.work.send).toMatchObject([{ type: "ReadIndexResponse", readIndex: 3 }]);
  });

  test("still waits until the leader's whole log is committed", () => {
    const node = restarted({ commit: 1 });
    node.receive(request("A"));
    expect(answers(node)).toEqual([]);
    node.receive(ack("B", 2, 3));
    expect(answers(node)).toEqual([3]);
  });

  test("does not confirm the leader's own read", () => {
    const node = restarted();
    node.step({ type: "read", readId: 8 }, { type: "message", message: request("A") });
    expect(answers(node)).toEqual([3]);
    expect(node.work.reads).toEqual([]);
  });

  test.each<[string, SoloOptions, ReadIndexRequest]>([
    ["of another term, an earlier one", {}, request("A", 1)],
    ["of another term, a later one", {}, request("A", 3)],
    ["of a node without a vote", {}, request("L")],
    ["among five voters", { peers: four }, request("A")],
  ])("%s needs a round", (_which, options, message) => {
    const node = restarted(options);
    node.receive(message);
    expect(answers(node)).toEqual([]);
    const round = roundOf(node);
    node.receive(ack("A", 2, 3, { round }), ack("B", 2, 3, { round }));
    expect(answers(node)).toEqual([3]);
  });

  test("needs a round if the follower has lost data, because it may have lost a later term too", () => {
    const node = restarted();
    node.receive(ack("A", 2, 3));
    node.timeout();
    const { trace } = node.receive({ ...reject("A", 2, 3, [1, 1]), round: roundOf(node) });
    expect(trace).toMatchObject([{ type: "follower-lost-entries" }]);
    node.receive(request("A"));
    expect(answers(node)).toEqual([]);
    node.receive(ack("B", 2, 3, { round: roundOf(node) }));
    expect(answers(node)).toEqual([3]);
  });

  test("needs a round in a cluster that does not hibernate", () => {
    const node = leader();
    node.receive(request("A"));
    expect(answers(node)).toEqual([]);
  });
});
