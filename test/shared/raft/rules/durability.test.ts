import { describe, expect, test } from "vitest";
import { ack, append } from "../support/messages.ts";
import { entriesOf } from "../support/settings.ts";
import { held, leader, Solo, sent } from "../support/solo.ts";

/** Tests what must be durable before a message is sent: paper Figure 2, thesis 10.2.1. */

describe("an acknowledgement", () => {
  test("a follower acknowledges new entries only after they are durable", () => {
    const node = new Solo();
    const work = node.receive(append("A", 1, [1, 1], entriesOf([1], 2)));
    expect(sent(work, "AppendEntriesResponse")).toEqual([]);
    expect(held(work, "AppendEntriesResponse")).toMatchObject([{ success: true, matchIndex: 2 }]);
  });

  test("a follower acknowledges resent entries only after their pending write completes", () => {
    const node = new Solo();
    node.receive(append("A", 1, [1, 1], entriesOf([1], 2)));
    const again = node.receive(append("A", 1, [1, 1], entriesOf([1], 2)));
    expect(again.persist).toBeNull();
    expect(held(again, "AppendEntriesResponse")).toMatchObject([{ matchIndex: 2 }]);
    node.persist();
    const later = node.receive(append("A", 1, [1, 1], entriesOf([1], 2)));
    expect(sent(later, "AppendEntriesResponse")).toMatchObject([{ matchIndex: 2 }]);
  });

  test("a follower answers a heartbeat at once, and acknowledges only durable entries", () => {
    const node = new Solo();
    node.receive(append("A", 1, [1, 1], entriesOf([1, 1], 2)));
    const work = node.receive(append("A", 1, [3, 1]));
    expect(sent(work, "AppendEntriesResponse")).toMatchObject([{ success: true, matchIndex: 1 }]);
  });

  test("a follower waits for its disk even before it acknowledges committed entries", () => {
    const node = new Solo();
    node.receive(append("A", 1, [1, 1], entriesOf([1, 1], 2), { leaderCommit: 3 }));
    const work = node.receive(append("A", 1, [1, 1], entriesOf([1], 2)));
    expect(node.view.commitIndex).toBe(3);
    expect(sent(work, "AppendEntriesResponse")).toEqual([]);
    expect(held(work, "AppendEntriesResponse")).toMatchObject([{ matchIndex: 3 }]);
  });
});

describe("a write", () => {
  test("term and vote go to disk in the same write as the log entries", () => {
    const { persist } = new Solo().receive(append("A", 5, [1, 1], entriesOf([5], 2)));
    expect(persist).toMatchObject({
      number: 1,
      hardState: { term: 5, votedFor: null },
      entries: [{ index: 2 }],
    });
  });

  test("writes are numbered in sequence, and include term and vote only when these changed", () => {
    const node = leader();
    const first = node.propose(2).persist;
    const second = node.propose().persist;
    expect(second?.number).toBe((first?.number ?? 0) + 1);
    expect(first?.hardState).toBeUndefined();
    expect(node.persist().persist).toBeNull();
  });

  test("a write omits entries that were appended and replaced within the same loop turn", () => {
    const node = new Solo();
    const work = node.step(
      { type: "message", message: append("A", 2, [1, 1], entriesOf([2, 2, 2], 2)) },
      { type: "message", message: append("B", 3, [2, 2], entriesOf([3], 3)) },
    );
    expect(work.persist?.entries.map(({ index, term }) => `${index}@${term}`)).toEqual(["2@2", "3@3"]);
  });

  test("if entries are replaced during their disk write, that write does not make the replacements durable", () => {
    const node = new Solo();
    const numbers = [
      append("A", 2, [1, 1], entriesOf([2, 2, 2], 2)),
      append("B", 3, [2, 2], entriesOf([3], 3)),
      append("C", 4, [1, 1], entriesOf([4], 2)),
    ].map((message) => node.receive(message).persist?.number ?? 0);
    const durable = numbers.map((number) => {
      node.step({ type: "persisted", number });
      return node.view.durableIndex;
    });
    expect(durable).toEqual([1, 1, 2]);
  });

  test("entries that replace others just as the old entries' disk write completes do not count as durable", () => {
    const node = new Solo();
    const { persist } = node.receive(append("A", 2, [1, 1], entriesOf([2, 2, 2], 2)));
    node.step(
      { type: "message", message: append("B", 3, [2, 2], entriesOf([3, 3], 3)) },
      { type: "persisted", number: persist?.number ?? 0 },
    );
    expect(node.view.durableIndex).toBe(2);
    node.persist();
    expect(node.view.durableIndex).toBe(4);
  });

  test("when several writes complete together, the last one sets the durable index", () => {
    const node = new Solo();
    node.receive(append("A", 2, [1, 1], entriesOf([2, 2, 2], 2)));
    const { persist } = node.receive(append("B", 3, [2, 2], entriesOf([3], 3)));
    node.step({ type: "persisted", number: persist?.number ?? 0 });
    expect(node.view).toMatchObject({ durableIndex: 3, lastIndex: 3 });
  });

  test("the completion of an unknown write does not move the durable index beyond the log", () => {
    const node = new Solo();
    node.step({ type: "persisted", number: 99 });
    expect(node.view.durableIndex).toBe(1);
  });

  test("a leader whose disk has stalled rejects proposals, so it never reuses an index in its term", () => {
    const node = leader();
    const first = node.propose();
    node.step({ type: "storage-stalled" });
    node.propose();
    expect(node.result).toEqual({ accepted: false, reason: "stalled" });
    expect(first.persist?.entries[0]?.index).toBe(3);
  });
});

test("a Raft instance starts from what was restored: term, vote, log, configuration and commit index", () => {
  const node = new Solo({ log: [1, 2, 2], term: 4, votedFor: "B", commit: 2 });
  expect(node.view).toMatchObject({
    role: "Follower",
    term: 4,
    lastIndex: 3,
    durableIndex: 3,
    commitIndex: 2,
    configurationIndex: 1,
  });
  expect(node.work.commit).toBeNull();
});

test("the Raft instance rejects a restored state whose log conflicts with its commit index or term", () => {
  expect(() => new Solo({ log: [1], commit: 2 })).toThrow("restored state is consistent");
  expect(() => new Solo({ log: [1, 5], term: 4 })).toThrow("restored state is consistent");
});

test("an acknowledgement from the previous term does not commit an entry", () => {
  const node = leader({ log: [1, 1], term: 1 }, false);
  node.receive(ack("A", 1, 3));
  expect(node.view.commitIndex).toBe(0);
});
