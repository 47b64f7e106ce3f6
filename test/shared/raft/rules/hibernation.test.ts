import { describe, expect, test } from "vitest";
import type { Core, LeaderState } from "../../../../shared/raft/core.ts";
import { hasUsedUpRounds, roundsPerStart } from "../../../../shared/raft/hibernation.ts";
import type { ReadIndexRequest } from "../../../../shared/raft/types.ts";
import { ack, append, reject, self, voteReply } from "../support/messages.ts";
import type { SoloOptions } from "../support/solo.ts";
import { candidate, leader, Solo, sent, spans } from "../support/solo.ts";

/**
 * Tests how the leader of a hibernating cluster resumes its term. hibernation-sleep.test.ts tests how the cluster enters the
 * quiesced state.
 */

const settings = { hibernates: true };
const four = ["A", "B", "C", "D"];

/** Returns node N just after a restart. N was the leader of term 2. */
function restarted(options: SoloOptions = {}): Solo {
  return new Solo({ log: [1, 2, 2], commit: 3, leader: { id: self, starts: 1 }, settings, ...options });
}

const appendsTo = (id: string, { work }: Solo) => spans(sent(work, "AppendEntries", id));
const roundOf = ({ work }: Solo) => sent(work, "AppendEntries")[0]?.round ?? 0;

describe("persisting the leader's id", () => {
  test("a hibernating leader persists its own id as leader with its first entry, and not earlier", () => {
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

  test("a hibernating follower persists the leader's id once per term, even without entries", () => {
    const node = new Solo({ settings });
    expect(node.receive(append("A", 1, [1, 1])).persist).toMatchObject({ leader: "A", entries: [] });
    expect(node.receive(append("A", 1, [1, 1])).persist).toBeNull();
    expect(node.receive(append("A", 2, [1, 1])).persist).toMatchObject({
      leader: "A",
      hardState: { term: 2 },
    });
  });

  test("the stored leader id is not written again after a restart", () => {
    expect(restarted().work.persist).toBeNull();
    const follower = restarted({ leader: { id: "A", starts: 1 } });
    expect(follower.view).toMatchObject({ role: "Follower", leader: "A" });
    expect(follower.receive(append("A", 2, [3, 2])).persist).toBeNull();
  });

  test("a non-hibernating node does not persist the leader's id", () => {
    expect(new Solo().receive(append("A", 1, [1, 1])).persist).toBeNull();
  });
});

describe("a leader that starts again", () => {
  test("a restarted leader resumes its term without a new entry, and probes its followers at its last index", () => {
    const node = restarted();
    expect(node.view).toMatchObject({ role: "Leader", term: 2, lastIndex: 3 });
    expect(appendsTo("A", node)).toEqual(["3"]);
  });

  test("a leader that restarts quiesced sends nothing", () => {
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
  ])("a restarted leader does not resume its term if %s", (_why, options) => {
    expect(restarted(options).view).toMatchObject({ role: "Follower", leader: null });
  });

  test("a stored vote for itself is not enough for a node to resume as leader", () => {
    expect(new Solo({ log: [1, 2], commit: 2, votedFor: self, settings }).view.role).toBe("Follower");
  });

  test("a resumed leader that is the only voter commits its log at once", () => {
    expect(restarted({ peers: [], commit: 1 }).work.commit).toEqual({ first: 2, last: 3 });
  });

  test("a resumed leader assumes no match indexes, and sends a follower the entries that it lacks", () => {
    const node = restarted({ commit: 1 });
    expect(node.view.commitIndex).toBe(1);
    const work = node.receive({ ...reject("A", 2, 3, [1, 1]), round: roundOf(node) });
    expect(work.trace).toEqual([]);
    expect(appendsTo("A", node)).toEqual(["1: 2..3"]);
  });

  test("a resumed leader serves reads only once its whole log is committed", () => {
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

  test("a resumed leader does not confirm a read with a response from before its restart", () => {
    const node = restarted({ leader: { id: self, starts: 2 } });
    node.step({ type: "read", readId: 7 });
    const round = roundOf(node);
    expect(node.receive(ack("A", 2, 3, { round: 2 * roundsPerStart - 1 })).reads).toEqual([]);
    expect(node.receive(ack("A", 2, 3, { round })).reads).toEqual([{ readId: 7, readIndex: 3 }]);
  });

  test("a resumed leader steps down before its heartbeat round numbers reach the range reserved for its next start", () => {
    // A fractional start count puts the leader near the end of its range without running a billion heartbeat rounds.
    const node = restarted({ leader: { id: self, starts: 2 - (2 ** 20 + 2) / roundsPerStart } });
    node.timeout();
    expect(node.view.role).toBe("Leader");
    node.timeout();
    expect(node.view).toMatchObject({ role: "Follower", term: 2, leader: null });
  });

  test("a non-hibernating leader does not step down, however many heartbeat rounds it has sent", () => {
    expect(hasUsedUpRounds({ settings: {} } as Core, { round: roundsPerStart - 1 } as LeaderState)).toBe(
      false,
    );
  });
});

describe("entries that are not durable at the leader", () => {
  test("a hibernating leader neither sends nor references entries before they are durable", () => {
    const node = candidate({ settings });
    node.receive(voteReply("A", 2, true));
    expect(appendsTo("A", node)).toEqual(["1"]);
    node.persist();
    expect(appendsTo("A", node)).toEqual(["1: 2..2"]);
  });

  test("a hibernating leader does not reference non-durable entries when it probes a new member", () => {
    const node = leader({ settings, level: 2 });
    node.propose(2);
    node.step({ type: "join", learner: { id: "L", storeId: "store-L", address: "http://l" } });
    node.timeout();
    expect(appendsTo("L", node)).toEqual(["2"]);
  });

  test("a hibernating leader ignores acknowledgements beyond its durable log, as they are meant for a newer instance", () => {
    const node = restarted();
    node.propose();
    node.receive(ack("A", 2, 4), ack("B", 2, 4));
    expect(node.view.commitIndex).toBe(3);
  });

  test("a quiesced leader wakes its followers with the new entries once durable, without a heartbeat first", () => {
    const node = restarted({ quiet: true });
    node.sleep(5000);
    expect(node.propose().send).toEqual([]);
    node.persist();
    expect(appendsTo("A", node)).toEqual(["3: 4..4"]);
  });

  test("non-durable entries do not delay the heartbeat of a leader that is awake", () => {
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

  test("among three hibernating nodes, a follower's ReadIndex confirms the leader without a heartbeat round", () => {
    const node = restarted();
    node.receive(request("A"));
    expect(node.work.send).toMatchObject([{ type: "ReadIndexResponse", readIndex: 3 }]);
  });

  test("a follower's ReadIndex waits until the resumed leader's whole log is committed", () => {
    const node = restarted({ commit: 1 });
    node.receive(request("A"));
    expect(answers(node)).toEqual([]);
    node.receive(ack("B", 2, 3));
    expect(answers(node)).toEqual([3]);
  });

  test("a follower's ReadIndex does not confirm the leader's own read", () => {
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
  ])("a ReadIndex request %s needs a heartbeat round", (_which, options, message) => {
    const node = restarted(options);
    node.receive(message);
    expect(answers(node)).toEqual([]);
    const round = roundOf(node);
    node.receive(ack("A", 2, 3, { round }), ack("B", 2, 3, { round }));
    expect(answers(node)).toEqual([3]);
  });

  test("a ReadIndex from a follower that lost data needs a heartbeat round, since it may have lost a later term too", () => {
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

  test("a follower's ReadIndex needs a heartbeat round in a non-hibernating cluster", () => {
    const node = leader();
    node.receive(request("A"));
    expect(answers(node)).toEqual([]);
  });
});
