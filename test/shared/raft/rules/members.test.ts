import { expect, test } from "vitest";
import type { Learner, NodeId, RaftEvent } from "../../../../shared/raft/types.ts";
import { ack, append, requestVote } from "../support/messages.ts";
import type { SoloOptions } from "../support/solo.ts";
import { held, leader, Solo, sent } from "../support/solo.ts";

/** Tests single-server membership changes: thesis 4.1 and its erratum. */

const join = (options: Partial<Learner> = {}): RaftEvent => ({
  type: "join",
  learner: { id: "D", storeId: "store-D", address: "http://D", ...options },
});
const leaderOfTwo = (options: SoloOptions = {}, settled = true): Solo =>
  leader({ level: 2, ...options }, settled);
const votersOf = ({ view }: Solo): string => view.configuration!.slots.map(({ id }) => id).join(" ");

/**
 * Runs heartbeats, which the nodes in `alive` acknowledge. Returns the voters of each configuration that the leader goes
 * through.
 */
function beat(node: Solo, ...alive: readonly NodeId[]): string[] {
  return beatUntil(node, null, alive);
}

/** Runs heartbeats like `beat`, but stops as soon as the configuration's voters equal `voters`. */
function beatUntil(node: Solo, voters: string | null, alive: readonly NodeId[]): string[] {
  const seen = [votersOf(node)];
  for (let i = 0; i < 20 && seen.at(-1) !== voters; i++) {
    const { work } = node;
    node.persist();
    const { term, lastIndex } = node.view;
    const rounds = sent(work, "AppendEntries").map(({ round }) => round);
    node.receive(...alive.map((id) => ack(id, term, lastIndex, { round: Math.max(0, ...rounds) })));
    node.timeout();
    if (votersOf(node) !== seen.at(-1)) seen.push(votersOf(node));
  }
  return seen;
}

test("a new leader changes no member before an entry of its own term is committed", () => {
  const node = leaderOfTwo({ commit: 1 }, false);
  const before = node.view.configuration;
  node.step(join());
  expect(node.result).toEqual({ accepted: false, reason: "busy" });
  node.step({ type: "remove", id: "A" });
  expect(node.result).toEqual({ accepted: false, reason: "busy" });
  expect(node.view.configuration).toEqual(before);
  node.receive(ack("A", node.view.term, node.view.lastIndex));
  node.step(join());
  expect(node.view.configuration?.learners).toMatchObject([{ id: "D" }]);
});

test("a learner's acknowledgement does not count towards a commit", () => {
  const node = leaderOfTwo();
  node.step(join());
  node.persist();
  const { term, lastIndex, commitIndex } = node.view;
  node.receive(ack("D", term, lastIndex));
  expect(node.view.commitIndex).toBe(commitIndex);
  node.receive(ack("A", term, lastIndex));
  expect(node.view.commitIndex).toBe(lastIndex);
});

test("when a voter is replaced, the new node is promoted before the old voter is removed", () => {
  const node = leaderOfTwo();
  node.step(join({ replaces: "A" }));
  expect(beat(node, "A", "B", "D")).toEqual(["N A B", "N A B D", "N B D"]);
});

test("in a replacement, an unreachable old voter is removed before the new node is promoted", () => {
  const node = leaderOfTwo();
  for (let i = 0; i < 3; i++) beat(node, "B");
  node.step(join({ replaces: "A" }));
  expect(beat(node, "B", "D")).toEqual(["N A B", "N B", "N B D"]);
});

test("a replacement voter that crashes before the old voter is removed can itself be replaced", () => {
  const node = leaderOfTwo();
  for (let i = 0; i < 2; i++) {
    node.step({ type: "remove", id: "B" });
    beat(node, "A");
  }
  node.step(join({ replaces: "A" }));
  expect(beatUntil(node, "N A D", ["A", "D"])).toEqual(["N A", "N A D"]);
  for (let i = 0; i < 3; i++) beat(node, "A");
  node.step(join({ id: "E", storeId: "store-E", replaces: "D" }));
  expect(beat(node, "A", "E")).toEqual(["N A D", "N A", "N A E"]);
});

test("a voter is removed only after a majority of the remaining voters has responded since the request", () => {
  const node = leaderOfTwo();
  const remove = () => node.step({ type: "remove", id: "A" });
  remove();
  expect(node.result).toEqual({ accepted: false, reason: "busy" });
  beat(node, "A");
  remove();
  expect(node.result).toEqual({ accepted: false, reason: "busy" });
  beat(node, "A");
  remove();
  expect(node.result).toEqual({ accepted: false, reason: "no-majority" });
  beat(node, "A", "B");
  remove();
  beat(node, "A", "B");
  remove();
  expect(votersOf(node)).toBe("N B");
});

test("a node that is receiving a snapshot votes by the log that it has so far", () => {
  const node = new Solo({ level: 2, log: [1, 1, 1] });
  node.receive(append("A", 1, [3, 1], [], { snapshot: true }));
  expect(node.core.snapshotFrom).toBe("A");
  node.sleep(60_000);
  const answer = (lastIndex: number) =>
    held(node.receive(requestVote("B", 2, [lastIndex, 1])), "RequestVoteResponse");
  expect(answer(2)).toMatchObject([{ voteGranted: false }]);
  expect(answer(3)).toMatchObject([{ voteGranted: true }]);
});
