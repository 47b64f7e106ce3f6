import { expect, test } from "vitest";
import { ack, append, reject } from "../support/messages.ts";
import { leader, Solo } from "../support/solo.ts";

/** Tests disks that were rolled back and so lost acknowledged or committed entries. */

const lossOf = (work: ReturnType<Solo["receive"]>) =>
  work.trace.filter(({ type }) => type === "follower-lost-entries");

test("a follower no longer counts towards commits after it rejects a previously acknowledged entry", () => {
  const node = leader();
  node.propose(2);
  node.persist();
  node.receive(ack("A", 2, 3, { round: 1 }));
  node.timeout();
  const refusal = { ...reject("A", 2, 3, [2, 1]), round: 2 };
  expect(lossOf(node.receive(refusal))).toEqual([{ type: "follower-lost-entries", peer: "A", index: 3 }]);
  expect(node.view.peers[0]).toMatchObject({ id: "A", lostEntries: true, matchIndex: 0 });
  expect(lossOf(node.receive(refusal))).toEqual([]);
  node.receive(ack("A", 2, 4, { round: 2 }));
  expect(node.view.commitIndex).toBe(3);
  node.receive(ack("B", 2, 4, { round: 2 }));
  expect(node.view.commitIndex).toBe(4);
});

test("a follower that lost an entry counts towards commits again once it acknowledges that entry anew", () => {
  const node = leader();
  node.propose(2);
  node.persist();
  node.receive(ack("A", 2, 3, { round: 1 }));
  node.timeout();
  node.receive({ ...reject("A", 2, 3, [2, 1]), round: 2 });
  // These acknowledgements were sent before the loss was detected, or cover too few entries.
  node.receive(ack("A", 2, 4, { round: 2 }));
  const [heartbeat] = node.timeout().send.filter(({ to }) => to === "A");
  expect(heartbeat).toMatchObject({ type: "AppendEntries", prevLogIndex: 3 });
  node.receive(ack("A", 2, 2, { round: 3 }));
  expect(node.view.peers[0]).toMatchObject({ id: "A", lostEntries: true, matchIndex: 0 });
  node.receive(ack("A", 2, 3, { round: 3 }));
  expect(node.view.peers[0]).toMatchObject({ id: "A", lostEntries: false, matchIndex: 3 });
  node.receive(ack("A", 2, 4, { round: 3 }));
  expect(node.view.commitIndex).toBe(4);
});

test("a rejected AppendEntries is not reported as follower data loss if its heartbeat round is stale or was never sent", () => {
  const node = leader();
  node.propose(2);
  node.receive(ack("A", 2, 3, { round: 1 }));
  expect(lossOf(node.receive(reject("A", 2, 3, [2, 1])))).toEqual([]);
  expect(lossOf(node.receive({ ...reject("A", 2, 3, [2, 1]), round: 99 }))).toEqual([]);
  expect(node.view.peers[0]).toMatchObject({ id: "A", lostEntries: false, matchIndex: 3 });
});

test.each([
  ["the last committed entry", [3, 2]],
  ["an earlier committed entry", [2, 2]],
] as const)(
  "a follower reports a leader that contradicts %s, until it hears from another leader",
  (_which, prev) => {
    const node = new Solo({ log: [1, 1, 1], term: 1, commit: 3 });
    const other = append("A", 2, prev);
    expect(node.receive(other).trace).toEqual([{ type: "committed-contradicted", leader: "A", term: 2 }]);
    const again = node.receive(other);
    expect(again.trace).toEqual([]);
    expect([...again.send, ...again.sendAfter]).toEqual([]);
    expect(node.view).toMatchObject({ contradictedBy: "A", leader: null, lastIndex: 3 });
    node.receive(append("B", 3, [3, 1]));
    expect(node.view).toMatchObject({ contradictedBy: null, leader: "B" });
  },
);
