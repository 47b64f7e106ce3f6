import { describe, expect, test } from "vitest";
import type { AppendEntries, Entry } from "../../../../shared/raft/types.ts";
import { append, reject } from "../support/messages.ts";
import { configurationEntry, configurationOf, entriesOf } from "../support/settings.ts";
import { held, leader, Solo, sent, spans } from "../support/solo.ts";

/**
 * Tests two different first entries of the same term. They can exist if a voter lost its disk before the first commit and
 * voted twice in that term. Only the cluster id distinguishes such logs, because index and term are equal.
 */

const own = "cluster";
const theirs = "theirs";
const bootstrapEntry = (clusterId: string, term = 1): Entry =>
  configurationEntry(1, term, configurationOf(["N", "A", "B"], [], clusterId));

/** A follower whose log begins with an entry of its own cluster in term 1. */
const follower = (log: readonly number[] = [1], commit = 0) => new Solo({ log, commit, term: 1 });

const fromA = (
  previous: readonly [index: number, term: number],
  entries: readonly Entry[],
  rest: Partial<AppendEntries> = {},
) => append("A", 1, previous, entries, { logClusterId: theirs, ...rest });

const clusterIdOf = ({ view }: Solo) => view.configuration?.clusterId;
const answersOf = (node: Solo) => [
  ...sent(node.work, "AppendEntriesResponse"),
  ...held(node.work, "AppendEntriesResponse"),
];

describe("a log that begins with a rival bootstrap entry of the same term", () => {
  test("a follower whose bootstrap entry differs from the leader's rejects AppendEntries with the hint index 0", () => {
    const node = follower([1, 1, 1]);
    node.receive(fromA([1, 1], []));
    expect(answersOf(node)).toMatchObject([{ success: false, conflictIndex: 0, conflictTerm: 0 }]);
    expect(node.view.lastIndex).toBe(3);
  });

  test("a follower's whole uncommitted log is replaced by the leader's rival bootstrap entry", () => {
    const node = follower([1, 1, 1]);
    node.receive(fromA([0, 0], [bootstrapEntry(theirs)]));
    expect(node.view).toMatchObject({ lastIndex: 1, configurationIndex: 1 });
    expect(clusterIdOf(node)).toBe(theirs);
    expect(node.work.trace).toContainEqual({ type: "truncated", from: 1, last: 3 });
    expect(node.work.persist?.entries.map(({ index }) => index)).toEqual([1]);
    expect(held(node.work, "AppendEntriesResponse")).toMatchObject([{ success: true, matchIndex: 1 }]);
  });

  test("a heartbeat from a rival cluster's leader does not truncate the follower's log", () => {
    const node = follower([1, 1]);
    node.receive(fromA([0, 0], []));
    expect(node.view.lastIndex).toBe(2);
    expect(answersOf(node)).toMatchObject([{ success: true, matchIndex: 0 }]);
  });

  test("a follower with a rival bootstrap entry ignores the leader's commit index until its log is replaced", () => {
    const node = follower([1, 1]);
    node.receive(fromA([1, 1], [], { leaderCommit: 1 }));
    node.receive(fromA([0, 0], [], { leaderCommit: 1 }));
    expect(node.view.commitIndex).toBe(0);
  });
});

describe("a log that is not replaced", () => {
  test.each<[string, Partial<AppendEntries>]>([
    ["with the same cluster id", { logClusterId: own }],
    ["without a cluster id, such as a manual request", {}],
  ])("a follower keeps its log on an AppendEntries %s", (_what, rest) => {
    const node = follower([1, 1]);
    node.receive(append("A", 1, [1, 1], entriesOf([1], 2), rest));
    expect(node.view.lastIndex).toBe(2);
    expect(clusterIdOf(node)).toBe(own);
    expect(answersOf(node)).toMatchObject([{ success: true, matchIndex: 2 }]);
  });

  test("a rival bootstrap entry does not replace a log that has a committed entry", () => {
    const node = follower([1, 1], 1);
    node.receive(fromA([0, 0], [bootstrapEntry(theirs)]));
    expect(node.view).toMatchObject({ lastIndex: 2, commitIndex: 1, leader: null });
    expect(clusterIdOf(node)).toBe(own);
    expect(answersOf(node)).toEqual([]);
  });
});

test("an empty log accepts any bootstrap entry", () => {
  const node = new Solo({ log: [] });
  node.receive(fromA([0, 0], [bootstrapEntry(theirs)]));
  expect(clusterIdOf(node)).toBe(theirs);
});

test("every AppendEntries carries the cluster id of the leader's log", () => {
  const node = leader({ log: [1] }, false);
  node.receive(reject("A", 2, 1, [0, 0]));
  const appends = sent(node.work, "AppendEntries");
  expect(spans(appends)).toContain("0: 1..1");
  node.timeout();
  for (const message of [...appends, ...sent(node.work, "AppendEntries")]) {
    expect(message.logClusterId).toBe(own);
  }
});
