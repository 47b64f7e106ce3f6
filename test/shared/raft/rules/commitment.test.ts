import { describe, expect, test } from "vitest";
import { ack } from "../support/messages.ts";
import { leader, sent } from "../support/solo.ts";

/** When an entry is committed: paper 5.3 and 5.4.2. */

const others = (size: number) => ["A", "B", "C", "D", "E", "F"].slice(0, size - 1);

describe.each([1, 2, 3, 4, 5, 6, 7])("a cluster of %i nodes", (size) => {
  test.each(Array.from({ length: size }, (_, i) => i))(
    "with %i follower acknowledgements, an entry commits only if they make a majority",
    (acks) => {
      const node = leader({ peers: others(size) });
      const { commitIndex } = node.view;
      node.propose();
      node.persist();
      for (const id of others(size).slice(0, acks)) node.receive(ack(id, 2, 3));
      const committed = acks + 1 >= Math.floor(size / 2) + 1;
      expect(node.view.commitIndex).toBe(committed ? 3 : commitIndex);
    },
  );
});

test("the leader counts itself towards a commit only for entries that are on its disk", () => {
  const node = leader();
  node.propose();
  expect(node.receive(ack("A", 2, 3)).commit).toBeNull();
  expect(node.persist().commit).toEqual({ first: 3, last: 3 });
  // The followers alone can form the majority.
  node.propose();
  expect(node.receive(ack("A", 2, 4), ack("B", 2, 4)).commit).toEqual({ first: 4, last: 4 });
});

test("a completed write does not make the entries of a later write count as durable", () => {
  const node = leader();
  const first = node.propose().persist?.number ?? 0;
  node.propose();
  node.receive(ack("A", 2, 4));
  expect(node.step({ type: "persisted", number: first }).commit).toEqual({ first: 3, last: 3 });
});

test("entries of earlier terms commit only together with an entry of the leader's own term", () => {
  const node = leader({ log: [1, 1, 2, 2], term: 2 }, false);
  node.receive(ack("A", 3, 4), ack("B", 3, 4));
  expect(node.view.commitIndex).toBe(0);
  expect(node.receive(ack("A", 3, 5)).commit).toEqual({ first: 1, last: 5 });
});

test("a committed range is reported once, and its index is sent to the followers that hold the entries", () => {
  const node = leader();
  node.propose(2);
  node.persist();
  const work = node.receive(ack("A", 2, 4));
  expect(work.commit).toEqual({ first: 3, last: 4 });
  expect(sent(work, "AppendEntries")).toMatchObject([{ to: "A", prevLogIndex: 4, leaderCommit: 4 }]);
  expect(node.receive(ack("A", 2, 4)).commit).toBeNull();
  // B gets the commit index once it has acknowledged the entries.
  expect(sent(node.receive(ack("B", 2, 4)), "AppendEntries")).toMatchObject([{ to: "B", leaderCommit: 4 }]);
});

test("duplicate acknowledgements and those of non-members do not count towards a commit", () => {
  const node = leader({ peers: others(5) });
  node.propose();
  node.persist();
  node.receive(ack("A", 2, 3), ack("A", 2, 3), ack("A", 2, 3), ack("X", 2, 3), ack("Y", 2, 3));
  expect(node.view.commitIndex).toBe(2);
});
