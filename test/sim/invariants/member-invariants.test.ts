import { expect, test } from "vitest";
import type { Configuration } from "../../../shared/raft/types.ts";
import { Counts } from "../../../sim/counts.ts";
import { Monitor } from "../../../sim/invariants/monitor.ts";
import { content, entry, trace } from "../support.ts";

/** Majorities are counted in the current configuration: A, B and D are voters, E is a learner, and C was removed. */

const node = (id: string) => ({ id, storeId: id, address: id });

function configurationOf(voters: string): Configuration {
  return { clusterId: "cluster", slots: [...voters].map(node), learners: [node("E")], removed: [node("C")] };
}

/** Returns a monitor in which `voters` have elected A. All nodes have the first entry, and `holders` also have the second. */
function elected(voters: string, holders = "AB"): Monitor {
  const monitor = new Monitor([..."ABCDE"], {
    now: () => 0,
    counts: new Counts(),
  });
  const log = [1, 2].map((term) => ({ ...entry(term), configuration: configurationOf("ABD") }));
  for (const id of "ABCDE") {
    const disk = content({
      storeId: id,
      term: 2,
      votedFor: "A",
      log: log.slice(0, holders.includes(id) ? 2 : 1),
    });
    monitor.started(id, disk);
    if (voters.includes(id)) monitor.elections.votes(id, "A", 2, disk);
  }
  trace(monitor, "A", { type: "leader", term: 2 });
  return monitor;
}

test.each([
  ["D", undefined],
  ["CE", "only-voters-count"],
])("for a leader elected by the votes of %s, the violated invariant is %s", (voters, invariant) => {
  expect(elected(voters).violation?.invariant).toBe(invariant);
});

test.each([
  ["AD", undefined],
  ["ACE", "committed-on-quorum"],
])("for a commit of an entry that %s hold, the violated invariant is %s", (holders, invariant) => {
  const monitor = elected("B", holders);
  trace(monitor, "A", { type: "committed", index: 2, previous: 0 });
  expect(monitor.violation?.invariant).toBe(invariant);
});

test.each([
  ["one more voter", 2, ["ABDE"], undefined],
  ["a voter swapped", 2, ["ABE"], "one-change-at-a-time"],
  ["a second change before the first is committed", 2, ["ABDE", "ABE"], "one-change-at-a-time"],
  ["a change before a commit in the leader's term", 1, ["ABDE"], "one-change-at-a-time"],
  ["a removed node that comes back", 2, ["ABCD"], "only-voters-count"],
])("the monitor checks a membership change: %s", (_, index, changes, invariant) => {
  const monitor = elected("B");
  trace(monitor, "A", { type: "committed", index, previous: 0 });
  for (const [at, voters] of changes.entries()) {
    trace(monitor, "A", { type: "configuration", index: 3 + at, configuration: configurationOf(voters) });
  }
  expect(monitor.violation?.invariant).toBe(invariant);
});

test.each([
  ["C", undefined],
  ["D", "nobody-is-refused"],
])("when %s shuts down as a removed node, the violated invariant is %s", (id, invariant) => {
  const monitor = elected("B");
  trace(monitor, "A", { type: "committed", index: 2, previous: 0 });
  monitor.retired(id);
  expect(monitor.violation?.invariant).toBe(invariant);
});
