import { expect, test } from "vitest";
import type { StoredEntry } from "../../../sim/cluster/observed-disk.ts";
import { Counts } from "../../../sim/counts.ts";
import { InstanceObserver } from "../../../sim/invariants/instance-observer.ts";
import { Monitor } from "../../../sim/invariants/monitor.ts";
import { committedCluster, content, entries, entry } from "../support.ts";

/** Tests the invariants for Durable Objects, on a cluster in which A leads term 1 and has committed two entries. */

const log = entries(1, 1);
const disk = (id: string, ...more: StoredEntry[]) =>
  content({ term: 1, storeId: id, log: [...log, ...more] });

function watch(tell: (leader: InstanceObserver, monitor: Monitor) => void): string | undefined {
  const counts = new Counts();
  const monitor = new Monitor(["A", "B", "C"], { now: () => 0, counts });
  committedCluster(monitor, log);
  tell(new InstanceObserver("A", { monitor, counts }), monitor);
  return monitor.violation?.invariant;
}

test.each([
  ["violates nothing if no follower got the entry", false, undefined],
  ["violates `log-matching` if a follower got the entry", true, "log-matching"],
])("a leader that loses an entry in a restart and reuses its index %s", (_, arrives, expected) => {
  const found = watch((leader, monitor) => {
    leader.written("A", disk("A", entry(1, "lost")), 3);
    leader.started("A", disk("A"));
    if (arrives) monitor.written("B", disk("B", entry(1, "lost")), 3);
    leader.written("A", disk("A", entry(1, "new")), 3);
  });
  expect(found).toBe(expected);
});

test("`sent-is-durable` fires when a stale Durable Object instance sends an entry that only the new instance stored", () => {
  const found = watch((leader, monitor) => {
    leader.replace();
    monitor.synced("A", disk("A", entry(1)));
    const message = { type: "AppendEntries", term: 1, leaderId: "A", prevLogIndex: 2, entries: [{}] };
    leader.leaves("A", "B", JSON.stringify({ messages: [message] }));
  });
  expect(found).toBe("sent-is-durable");
});

test("`stored-commit-is-true` fires when a Durable Object stores a commit index that is not committed", () => {
  const found = watch((leader) => leader.written("A", { ...disk("A", entry(1)), committed: 3 }, 3));
  expect(found).toBe("stored-commit-is-true");
});

test("`committed-on-quorum` fires when a replaced Durable Object instance commits an entry without a majority", () => {
  const found = watch((leader) => {
    leader.replace();
    leader.traced("A", { now: 0, trace: { type: "committed", index: 3, previous: 2 } });
  });
  expect(found).toBe("committed-on-quorum");
});
