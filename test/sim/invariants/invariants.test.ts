import { describe, expect, test } from "vitest";
import { peerReleaseRefusal } from "../../../shared/membership/identity/peer-refusals.ts";
import {
  CLUSTER_VERSION_WITH_CHANGES,
  CLUSTER_VERSION_WITH_GROUPS,
} from "../../../shared/raft/cluster-version.ts";
import type { DiskContent } from "../../../sim/cluster/observed-disk.ts";
import { Counts } from "../../../sim/counts.ts";
import { Monitor } from "../../../sim/invariants/monitor.ts";
import { PaceInvariant } from "../../../sim/invariants/pace.ts";
import type { InvariantName } from "../../../sim/invariants/violation.ts";
import { committedCluster, content, entries, entry, statusOf, trace } from "../support.ts";

/** Tests that each invariant fires, by reporting a forbidden state to a monitor. */

function watch(tell: (monitor: Monitor) => void): InvariantName | undefined {
  const monitor = new Monitor(["A", "B", "C"], {
    now: () => 0,
    counts: new Counts(),
  });
  tell(monitor);
  return monitor.violation?.invariant;
}

function started(monitor: Monitor, disks: Partial<Record<string, DiskContent>>): void {
  for (const id of ["A", "B", "C"]) monitor.started(id, disks[id] ?? content({ storeId: id }));
}

describe("elections", () => {
  test("`election-safety` fires when two nodes become leader in one term", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      trace(monitor, "A", { type: "leader", term: 1 });
      trace(monitor, "B", { type: "leader", term: 1 });
    });
    expect(found).toBe("election-safety");
  });

  test("`election-safety` fires when a node sends AppendEntries in another leader's term", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      trace(monitor, "A", { type: "leader", term: 1 });
      const message = { type: "AppendEntries", term: 1, leaderId: "B", entries: [] };
      monitor.leaves("B", "C", JSON.stringify({ clusterId: null, messages: [message] }));
    });
    expect(found).toBe("election-safety");
  });

  const vote = (term: number) =>
    JSON.stringify({
      clusterId: null,
      messages: [{ type: "RequestVoteResponse", term, requestTerm: term, voteGranted: true, preVote: false }],
    });

  test("`one-vote-per-term` fires when a node votes for two candidates in one term", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ storeId: "A", term: 2, votedFor: "B" }) });
      monitor.leaves("A", "B", vote(2));
      monitor.synced("A", content({ storeId: "A", term: 2, votedFor: "C" }));
      monitor.leaves("A", "C", vote(2));
    });
    expect(found).toBe("one-vote-per-term");
  });

  test("`vote-is-durable` fires when a vote is sent before it is synced", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ storeId: "A", term: 1 }) });
      monitor.written("A", content({ storeId: "A", term: 2, votedFor: "B" }), 1);
      monitor.leaves("A", "B", vote(2));
    });
    expect(found).toBe("vote-is-durable");
  });

  test("sending a delayed vote after the node has moved to a later term violates no invariant", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ storeId: "A", term: 3 }) });
      monitor.leaves("A", "B", vote(2));
    });
    expect(found).toBeUndefined();
  });

  test("`monotonic-term` fires when a node's term decreases, while running or across a restart", () => {
    const running = watch((monitor) => {
      started(monitor, { A: content({ term: 5 }) });
      trace(monitor, "A", { type: "term", term: 4 });
    });
    const restarted = watch((monitor) => {
      started(monitor, { A: content({ term: 5 }) });
      monitor.ended("A");
      monitor.started("A", content({ term: 4 }));
    });
    expect([running, restarted]).toEqual(["monotonic-term", "monotonic-term"]);
  });
});

describe("the log", () => {
  test("`leader-append-only` fires when a leader removes an entry from its own log", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ term: 1, log: entries(1, 1) }) });
      trace(monitor, "A", { type: "leader", term: 1 });
      monitor.written("A", content({ term: 1, log: entries(1) }), 2);
    });
    expect(found).toBe("leader-append-only");
  });

  test("`log-matching` fires when two logs have different entries with the same index and term", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      monitor.written("A", content({ term: 1, log: [entry(1, "x")] }), 1);
      monitor.written("B", content({ term: 1, log: [entry(1, "y")] }), 1);
    });
    expect(found).toBe("log-matching");
  });

  test("`log-matching` fires when two logs agree on an entry but not on the previous one", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      monitor.written("A", content({ term: 3, log: [entry(1), entry(3, "same")] }), 1);
      monitor.written("B", content({ term: 3, log: [entry(2), entry(3, "same")] }), 1);
    });
    expect(found).toBe("log-matching");
  });

  test("`monotonic-time` fires when an entry's timestamp is earlier than the previous entry's", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      const log = [entry(1), { ...entry(1), time: -1, checksum: 2 }];
      monitor.written("A", content({ term: 1, log }), 1);
    });
    expect(found).toBe("monotonic-time");
  });

  test("`committed-on-quorum` fires when an entry is committed before a majority has synced it", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ term: 1, log: entries(1) }) });
      monitor.written("B", content({ term: 1, log: entries(1) }), 1);
      trace(monitor, "A", { type: "committed", index: 1, previous: 0 });
    });
    expect(found).toBe("committed-on-quorum");
  });

  test("`monotonic-commit` fires when a commit index decreases", () => {
    const found = watch((monitor) => {
      committedCluster(monitor, entries(1, 1));
      trace(monitor, "A", { type: "committed", index: 1, previous: 2 });
    });
    expect(found).toBe("monotonic-commit");
  });

  test("`committed-never-changes` fires when a node drops a committed entry", () => {
    const found = watch((monitor) => {
      committedCluster(monitor, entries(1, 1));
      monitor.written("B", content({ term: 2, log: [entry(1)] }), 2);
    });
    expect(found).toBe("committed-never-changes");
  });

  test("`committed-never-changes` fires when a node commits a different entry at a committed index", () => {
    const found = watch((monitor) => {
      committedCluster(monitor, entries(1, 2), ["A", "B"]);
      monitor.written("C", content({ term: 2, log: entries(1, 1) }), 1);
      trace(monitor, "C", { type: "committed", index: 2, previous: 0 });
    });
    expect(found).toBe("committed-never-changes");
  });

  test("`leader-completeness` fires when a leader lacks an entry that an earlier leader committed", () => {
    const found = watch((monitor) => {
      committedCluster(monitor, entries(1, 1), ["A", "B"]);
      trace(monitor, "C", { type: "leader", term: 2 });
    });
    expect(found).toBe("leader-completeness");
  });

  test("`leader-completeness` allows a leader to lack an entry that was committed in a later term", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      const log = entries(2);
      for (const id of ["A", "B"]) {
        monitor.written(id, content({ term: 2, log }), 1);
        monitor.synced(id, content({ term: 2, log }));
      }
      trace(monitor, "A", { type: "leader", term: 2 });
      trace(monitor, "A", { type: "committed", index: 1, previous: 0 });
      trace(monitor, "C", { type: "leader", term: 1 });
    });
    expect(found).toBeUndefined();
  });

  test("`leader-completeness` fires when a node that lacks a committed entry could be elected (Figure 8)", () => {
    const found = watch((monitor) => {
      const behind = content({ term: 3, log: [entry(1), entry(3)] });
      started(monitor, { C: behind });
      for (const id of ["A", "B"]) {
        const disk = content({ term: 4, log: [entry(1), entry(2)] });
        monitor.written(id, disk, 1);
        monitor.synced(id, disk);
      }
      trace(monitor, "A", { type: "leader", term: 4 });
      trace(monitor, "A", { type: "committed", index: 2, previous: 0 });
    });
    expect(found).toBe("leader-completeness");
  });

  const acknowledgement = (term: number, matchIndex: number) =>
    JSON.stringify({
      clusterId: null,
      messages: [{ type: "AppendEntriesResponse", term, success: true, matchIndex }],
    });

  test("`acknowledgement-is-durable` fires when an entry is acknowledged before it is synced", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ term: 1 }) });
      monitor.written("A", content({ term: 1, log: entries(1) }), 1);
      monitor.leaves("A", "B", acknowledgement(1, 1));
    });
    expect(found).toBe("acknowledgement-is-durable");
  });

  test("`acknowledgement-is-durable` fires when the acknowledged entry differs from the leader's", () => {
    const found = watch((monitor) => {
      started(monitor, {
        A: content({ term: 2, log: [entry(1)] }),
        B: content({ term: 2, log: [entry(2)] }),
      });
      trace(monitor, "B", { type: "leader", term: 2 });
      monitor.leaves("A", "B", acknowledgement(2, 1));
    });
    expect(found).toBe("acknowledgement-is-durable");
  });
});

describe("identity and the node", () => {
  test("`one-cluster` fires when two nodes send different cluster ids", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      monitor.leaves("A", "B", JSON.stringify({ clusterId: "one", messages: [] }));
      monitor.leaves("B", "A", JSON.stringify({ clusterId: "two", messages: [] }));
    });
    expect(found).toBe("one-cluster");
  });

  test("`boot-is-fresh` fires when a node forwards commands with a stale boot number (restart counter)", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ boot: 3 }) });
      const messages = [{ type: "Forward", boot: 2, call: 1, commands: [] }];
      monitor.leaves("A", "B", JSON.stringify({ clusterId: null, messages }));
    });
    expect(found).toBe("boot-is-fresh");
  });

  test("`nobody-is-refused` fires when a node refuses a legitimate peer", () => {
    const found = watch((monitor) => {
      started(monitor, {});
      const refusal = { code: "wrong-store", message: "wiped", peer: "B", address: null };
      trace(monitor, "A", { type: "refused", ...refusal });
    });
    expect(found).toBe("nobody-is-refused");
  });

  test("`node-does-not-fail` fires when a node stops with an unexpected error", () => {
    expect(watch((monitor) => monitor.failed("A", new TypeError("undefined")))).toBe("node-does-not-fail");
  });

  test("`status-is-true` fires when the status shows a term that is not durable", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ term: 1 }) });
      monitor.shown(statusOf("A", { term: 2 }));
    });
    expect(found).toBe("status-is-true");
  });

  test("`status-is-true` fires when two nodes show different commands at one index", () => {
    const found = watch((monitor) => {
      started(monitor, { A: content({ term: 1 }), B: content({ term: 1 }) });
      monitor.shown(statusOf("A", { log: [{ term: 1, cmd: "SET x=1" }], commitIndex: 0 }));
      monitor.shown(statusOf("B", { log: [{ term: 1, cmd: "SET x=2" }], commitIndex: 0 }));
    });
    expect(found).toBe("status-is-true");
  });

  test.each(["endless loop turns", "deadlines in the past"])("`no-busy-loop` fires on %s", (what) => {
    let found: InvariantName | undefined;
    const pace = new PaceInvariant("A", (invariant) => {
      found = invariant;
    });
    for (let time = 0; time < 200 && found === undefined; time += 0.05) {
      if (what === "endless loop turns") pace.turn(time);
      else pace.timer(time - 1, time);
    }
    expect(found).toBe("no-busy-loop");
  });

  test("`no-busy-loop` does not fire for a node that is merely busy", () => {
    let found: InvariantName | undefined;
    const pace = new PaceInvariant("A", (invariant) => {
      found = invariant;
    });
    for (let time = 0; time < 1000; time += 0.25) {
      pace.turn(time);
      pace.timer(time + 10, time);
    }
    expect(found).toBeUndefined();
  });
});

test("`nobody-is-refused` accepts the refusal of an earlier release only if one has run", () => {
  const peer = { id: "B", level: CLUSTER_VERSION_WITH_GROUPS } as Parameters<typeof peerReleaseRefusal>[0];
  const { code, message } = peerReleaseRefusal(peer, null, CLUSTER_VERSION_WITH_CHANGES);
  const refuse = (hasEarlierProgram: boolean) =>
    watch((monitor) => {
      started(monitor, {});
      monitor.hasEarlierProgram = () => hasEarlierProgram;
      trace(monitor, "A", { type: "refused", peer: "B", address: null, code, message });
    });
  expect(refuse(true)).toBeUndefined();
  expect(refuse(false)).toBe("nobody-is-refused");
});
