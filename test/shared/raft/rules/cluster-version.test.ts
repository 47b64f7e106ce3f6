import { expect, test } from "vitest";
import { ack } from "../support/messages.ts";
import type { Solo } from "../support/solo.ts";
import { leader, sent } from "../support/solo.ts";

/** Tests that the cluster version rises once every active member can read the entries of the new version. */

const timeoutMs = 600_000;
const raise = (node: Solo, ...knownBy: readonly string[]) =>
  node.step({ type: "level", level: 2, knownBy: ["N", ...knownBy] });
const asksToQuiesce = ({ work }: Solo) => sent(work, "AppendEntries").some(({ quiesce }) => quiesce);
const levelOf = ({ view }: Solo) => view.configuration?.level;

/** Runs heartbeats for `ms`. The nodes in `alive` acknowledge each. */
function beat(node: Solo, ms: number, ...alive: readonly string[]): void {
  for (const end = node.now + ms; node.now < end;) {
    const { term, lastIndex } = node.view;
    node.receive(...alive.map((id) => ack(id, term, lastIndex)));
    node.timeout();
  }
}

test("the cluster version rises once all members support it", () => {
  const node = leader();
  raise(node, "A");
  expect(levelOf(node)).toBe(undefined);
  raise(node, "A", "B");
  expect(levelOf(node)).toBe(2);
  const { lastIndex } = node.view;
  raise(node, "A", "B");
  expect(node.view.lastIndex).toBe(lastIndex);
});

test("the state machine version rises once all members support it, and the cluster version stays unchanged", () => {
  const node = leader();
  raise(node, "A", "B");
  node.persist();
  node.receive(ack("A", node.view.term, node.view.lastIndex));
  const rise = (...knownBy: readonly string[]) =>
    node.step({ type: "state-machine-version", version: 3, knownBy: ["N", ...knownBy] });
  rise("A");
  expect(node.view.configuration).not.toHaveProperty("stateMachineVersion");
  rise("A", "B");
  expect(node.view.configuration).toMatchObject({ level: 2, stateMachineVersion: 3 });
});

test("the cluster version does not rise before the leader's first commit, or during a leadership transfer", () => {
  const fresh = leader({}, false);
  raise(fresh, "A", "B");
  expect(levelOf(fresh)).toBe(undefined);
  const node = leader();
  node.step({ type: "transfer", to: "A" });
  raise(node, "A", "B");
  expect(levelOf(node)).toBe(undefined);
});

test("an unresponsive member blocks a cluster version change for ten minutes, and no longer", () => {
  const node = leader();
  beat(node, timeoutMs - 1000, "A");
  raise(node, "A");
  expect(levelOf(node)).toBe(undefined);
  beat(node, 2000, "A");
  raise(node, "A");
  expect(levelOf(node)).toBe(2);
});

test("a minority never raises the cluster version, however long the other members are unreachable", () => {
  const node = leader({ peers: ["A", "B", "C", "D"] });
  beat(node, 2 * timeoutMs, "A", "B");
  raise(node, "A");
  expect(levelOf(node)).toBe(undefined);
  raise(node, "A", "B");
  expect(levelOf(node)).toBe(2);
});

test("a leader does not quiesce while it waits out a dead member's timeout in order to raise the cluster version", () => {
  const node = leader({ settings: { quiesceAfterMs: 10_000 } });
  while (levelOf(node) === undefined && node.now < 2 * timeoutMs) {
    beat(node, 1, "A");
    expect(asksToQuiesce(node)).toBe(false);
    raise(node, "A");
  }
  expect(levelOf(node)).toBe(2);
});

test.each([
  ["a member of an older release answers", ["A", "B", "C"], ["A", "B"]],
  ["no majority supports the new level", ["A", "B"], ["A"]],
])("a pending cluster version change does not keep the cluster awake when %s", (_when, alive, knownBy) => {
  const node = leader({ peers: ["A", "B", "C", "D"], settings: { quiesceAfterMs: 10_000 } });
  do {
    raise(node, ...knownBy);
    beat(node, 1, ...alive);
  } while (!asksToQuiesce(node) && node.now < timeoutMs);
  expect(asksToQuiesce(node)).toBe(true);
});

test("a cluster version change also waits for learners, which may run an older release", () => {
  const node = leader();
  raise(node, "A", "B");
  node.persist();
  beat(node, 300, "A", "B");
  node.step({ type: "join", learner: { id: "L", storeId: "store-L", address: "http://l", stays: true } });
  node.persist();
  beat(node, 300, "A", "B", "L");
  node.step({ type: "level", level: 3, knownBy: ["N", "A", "B"] });
  expect(levelOf(node)).toBe(2);
  node.step({ type: "level", level: 3, knownBy: ["N", "A", "B", "L"] });
  expect(levelOf(node)).toBe(3);
});
