import { expect, test } from "vitest";
import type { Configuration, Entry } from "../../../../shared/raft/types.ts";
import { ack, append, preVoteReply, requestVote, voteReply } from "../support/messages.ts";
import { configurationEntry, configurationOf, entry } from "../support/settings.ts";
import { held, leader, Solo, sent } from "../support/solo.ts";

/**
 * Tests the first configuration, and how nodes take unclaimed voter slots. See thesis 4.1 and
 * docs/internals/bootstrap.md.
 */

const empty = (configuration: Configuration | null) => {
  const node = new Solo({ log: [] });
  node.step({ type: "discovered", configuration });
  return node;
};
const claim = (id: string, address = `http://${id}`) =>
  ({ type: "claim", member: { id, storeId: `store-${id}`, address } }) as const;
const names = ({ view }: Solo) => view.configuration?.slots.map(({ id }) => id);

/**
 * Returns the leader of a cluster of N, A and the unclaimed voter slots `open`. Its first entry is committed unless `fresh`
 * is set.
 */
function firstLeader(open: string[], fresh = false): Solo {
  const node = empty(configurationOf(["N", "A"], open));
  node.timeout();
  node.receive(preVoteReply("A", 1, true));
  node.persist();
  node.receive(voteReply("A", 1, true));
  node.persist();
  if (!fresh) node.receive(ack("A", 1, 1));
  return node;
}

test("a node with an empty log campaigns only after it has identified a majority of the initial members", () => {
  expect(new Solo({ log: [] }).timeout().send).toEqual([]);
  expect(empty(configurationOf(["N"], ["a", "b"])).timeout().send).toEqual([]);
  expect(empty(configurationOf(["N", "A"], ["b"])).timeout().send).toMatchObject([
    { type: "RequestVote", to: "A" },
  ]);
  expect(empty(configurationOf(["N", "A"], ["b", "c"])).timeout().send).toEqual([]);
  const withdrawn = empty(configurationOf(["N", "A"], ["b"]));
  withdrawn.step({ type: "discovered", configuration: null });
  expect(withdrawn.timeout().send).toEqual([]);
});

test("at bootstrap, a node votes only for candidates in its peer list", () => {
  for (const [configuration, granted] of [
    [null, false],
    [configurationOf(["N", "B"]), false],
    [configurationOf(["N", "A"]), true],
  ] as const) {
    for (const preVote of [false, true]) {
      const work = empty(configuration).receive(requestVote("A", 1, [0, 0], { preVote }));
      expect([...sent(work, "RequestVoteResponse"), ...held(work, "RequestVoteResponse")]).toMatchObject([
        { voteGranted: granted },
      ]);
    }
  }
});

test("a node with an empty log votes for an unknown candidate that has a log, since that log defines the voters", () => {
  const work = empty(null).receive(requestVote("A", 1, [1, 1]));
  expect(held(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: true }]);
});

const bootstrapEntry = (clusterId: string, term: number): Entry => ({
  index: 1,
  term,
  kind: "configuration",
  size: 1,
  configuration: { ...configurationOf(["N", "A", "B"]), clusterId },
});

test("a log with a client's entry and a committed first entry is not replaced by a rival cluster's log", () => {
  const node = new Solo({ log: [] });
  const work = node.receive(
    append("A", 1, [0, 0], [bootstrapEntry("mine", 1), entry(2, 1)], { leaderCommit: 1 }),
  );
  expect(work.commit).toEqual({ first: 1, last: 1 });
  const later = node.receive(
    append("B", 2, [0, 0], [bootstrapEntry("theirs", 2)], { logClusterId: "theirs" }),
  );
  expect([...later.send, ...later.sendAfter]).toEqual([]);
  expect(node.view).toMatchObject({ lastIndex: 2, configuration: { clusterId: "mine" } });
});

test("an uncommitted log is replaced entirely by a rival bootstrap entry, even one of the same term", () => {
  const node = new Solo({ log: [] });
  node.receive(append("A", 1, [0, 0], [bootstrapEntry("mine", 1), entry(2, 1, "noop"), entry(3, 1, "noop")]));
  const refused = node.receive(append("B", 2, [1, 1], [], { logClusterId: "theirs" }));
  expect(held(refused, "AppendEntriesResponse")).toMatchObject([{ success: false, conflictIndex: 0 }]);
  expect(node.view.lastIndex).toBe(3);
  const work = node.receive(
    append("B", 2, [0, 0], [bootstrapEntry("theirs", 1)], { logClusterId: "theirs" }),
  );
  expect(work.persist?.entries).toMatchObject([{ index: 1, configuration: { clusterId: "theirs" } }]);
  expect(node.view).toMatchObject({ lastIndex: 1, configuration: { clusterId: "theirs" } });
});

test("a committed bootstrap entry is never replaced", () => {
  const node = new Solo({ log: [] });
  node.receive(append("A", 1, [0, 0], [bootstrapEntry("mine", 1)], { leaderCommit: 1 }));
  const before = node.core.encode();
  expect(
    node.receive(append("B", 5, [0, 0], [bootstrapEntry("theirs", 5)], { logClusterId: "theirs" })).send,
  ).toEqual([]);
  expect(node.core.encode()).toBe(before.replace('"contradictedBy":null', '"contradictedBy":"B"'));
});

test("the first leader's first entry names the cluster and its members", () => {
  const node = firstLeader(["b"], true);
  expect(node.view).toMatchObject({ role: "Leader", lastIndex: 1, configurationIndex: 1 });
  expect(names(node)).toEqual(["N", "A", null]);
});

test("the configuration from peer discovery is ignored once the log has a configuration", () => {
  const node = firstLeader(["b"]);
  node.step({ type: "discovered", configuration: configurationOf(["N", "X", "Y"]) });
  expect(names(node)).toEqual(["N", "A", null]);
});

test("an unclaimed voter slot counts towards the cluster size, but never towards a majority", () => {
  const node = empty(configurationOf(["N", "A", "B"], ["c", "d"]));
  node.timeout();
  node.receive(preVoteReply("A", 1, true));
  expect(node.view.term).toBe(0);
  node.receive(preVoteReply("B", 1, true));
  node.persist();
  node.receive(voteReply("A", 1, true), voteReply("B", 1, true));
  node.persist();
  node.receive(ack("A", 1, 1));
  expect(node.view.commitIndex).toBe(0);
  node.receive(ack("B", 1, 1));
  expect(node.view.commitIndex).toBe(1);
});

test.each([
  [0, "Candidate"],
  [1, "Leader"],
])(
  "with commit index %i, a node that has the votes of two of three members (five voter slots) ends as %s",
  (leaderCommit, role) => {
    const node = empty(null);
    const first = configurationEntry(1, 1, configurationOf(["N", "A", "B"], ["c", "d"]));
    node.receive(append("A", 1, [0, 0], [first], { leaderCommit }));
    node.persist();
    node.timeout();
    node.receive(preVoteReply("A", 2, true), preVoteReply("B", 2, true));
    node.persist();
    node.receive(voteReply("B", 2, true));
    expect(node.view.role).toBe(role);
  },
);

test("a new member takes the unclaimed voter slot that has its address, or else the first unclaimed slot", () => {
  const node = firstLeader(["http://B", "http://C"].map((url) => url.replace("http://", "")));
  const wide = empty(configurationOf(["N", "A", "X"], ["B", "C"]));
  expect(wide.view.configuration?.slots).toHaveLength(5);
  const five = leaderOf(wide);
  five.step(claim("C"));
  expect(names(five)).toEqual(["N", "A", "X", null, "C"]);
  five.persist();
  five.receive(ack("A", 1, 2), ack("X", 1, 2));
  five.step(claim("D", "http://elsewhere"));
  expect(names(five)).toEqual(["N", "A", "X", "D", "C"]);
  expect(names(node)).toEqual(["N", "A", null, null]);
});

function leaderOf(node: Solo): Solo {
  node.timeout();
  node.receive(preVoteReply("A", 1, true), preVoteReply("X", 1, true));
  node.persist();
  node.receive(voteReply("A", 1, true), voteReply("X", 1, true));
  node.persist();
  node.receive(ack("A", 1, 1), ack("X", 1, 1));
  return node;
}

test("a member that takes an unclaimed voter slot gets entries and counts towards commits at once", () => {
  const node = firstLeader(["B"]);
  const work = node.step(claim("B"));
  expect(sent(work, "AppendEntries").map(({ to }) => to)).toEqual(["A", "B"]);
  node.persist();
  expect(node.receive(ack("B", 1, 2)).commit).toEqual({ first: 2, last: 2 });
});

test("a leader fills no unclaimed voter slot before it has committed an entry of its own term", () => {
  const node = firstLeader(["B"]);
  for (let i = 0; i < 10 && node.view.role === "Leader"; i++) node.timeout();
  node.timeout();
  node.receive(preVoteReply("A", 2, true));
  node.persist();
  node.receive(voteReply("A", 2, true));
  node.step(claim("B"));
  expect(node.result.accepted).toBe(false);
  node.persist();
  node.receive(ack("A", 2, 2));
  node.step(claim("B"));
  expect(node.result.accepted).toBe(true);
});

test.each([
  ["before the leader has committed an entry of its term", () => firstLeader(["B"], true), "B"],
  ["if it comes from a member", () => firstLeader(["B"]), "A"],
  ["if it comes from the leader itself", () => firstLeader(["B"]), "N"],
  ["if all slots are taken", () => leader(), "C"],
  ["at a follower", () => new Solo(), "B"],
])("a request for an unclaimed voter slot is rejected %s", (_when, make, id) => {
  const node = make();
  const { lastIndex } = node.view;
  node.step(claim(id));
  expect(node.result.accepted).toBe(false);
  expect(node.view.lastIndex).toBe(lastIndex);
});

test("a leader makes only one membership change at a time", () => {
  const node = firstLeader(["B", "C"].slice(0, 1));
  node.step(claim("B"));
  node.step(claim("C"));
  expect(node.result.accepted).toBe(false);
});

test("a configuration is in effect on append, and is rolled back with its entry", () => {
  const entry = (index: number, term: number, configuration: Configuration): Entry => ({
    index,
    term,
    kind: "configuration",
    size: 1,
    configuration,
  });
  const node = new Solo();
  const [two, three] = [configurationOf(["N", "A"], ["b"]), configurationOf(["N", "A", "B"])];
  node.receive(append("A", 2, [1, 1], [entry(2, 2, two), entry(3, 2, three)]));
  expect(node.view).toMatchObject({ configuration: three, configurationIndex: 3 });
  node.receive(append("B", 3, [2, 2], [{ index: 3, term: 3, kind: "noop", size: 1 }]));
  expect(node.view).toMatchObject({ configuration: two, configurationIndex: 2 });
  node.receive(append("A", 4, [1, 1], [{ index: 2, term: 4, kind: "noop", size: 1 }]));
  expect(node.view.configurationIndex).toBe(1);
});

test("when a node's whole log is replaced, the node falls back to the configuration from peer discovery", () => {
  const node = empty(configurationOf(["N", "A"]));
  const mine = {
    index: 1,
    term: 1,
    kind: "configuration",
    size: 1,
    configuration: configurationOf(["N", "B"]),
  } as const;
  node.receive(append("B", 1, [0, 0], [mine]));
  node.receive(append("A", 2, [0, 0], [{ index: 1, term: 2, kind: "noop", size: 1 }]));
  expect(node.view).toMatchObject({ configurationIndex: 0, configuration: configurationOf(["N", "A"]) });
});

test("a node discards older configurations once it can no longer need them", () => {
  const node = firstLeader(["B"]);
  node.step(claim("B"));
  node.persist();
  node.receive(ack("A", 1, 2), ack("B", 1, 2));
  expect(node.core.encode().match(/"clusterId"/g)).toHaveLength(2);
});
