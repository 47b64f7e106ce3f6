import { expect, test } from "vitest";
import type { NodeStatus } from "../../../shared/health/status.ts";
import type { HistoryRecord } from "../../../sim/checkers/history.ts";
import type { Recovery } from "../../../sim/checkers/recovery.ts";
import { awaitLeader, awaitMembers, finish } from "../../../sim/checkers/recovery.ts";
import type { SimulatedMachine } from "../../../sim/cluster/machine.ts";
import type { InvariantName } from "../../../sim/invariants/violation.ts";
import { statusOf } from "../support.ts";

/** Fake machines with a fixed state, for testing the checks at the end of a run. */

interface Still {
  readonly id: string;
  readonly leader: string | null;
  readonly lastIndex?: number;
  readonly log?: string;
  readonly state?: string;
  readonly stored?: string;
  readonly stops?: boolean;
  readonly hasLostDisk?: boolean;
  readonly clusterId?: string | null;
}

const well: readonly Still[] = ["A", "B", "C"].map((id) => ({ id, leader: "A" }));

function recoveryOf(
  stills: readonly Still[],
  outcome: "ok" | "unknown" = "ok",
  commands: unknown[] = [],
): Recovery {
  const machines = stills.map((still) => {
    const machine = {
      id: still.id,
      hasLostDisk: still.hasLostDisk ?? false,
      process:
        still.hasLostDisk === true
          ? null
          : ({
              disk: { written: { log: [still.log ?? ""], clusterId: still.clusterId } },
              stateMachine: {},
            } as object | null),
      node: { status: () => shown(still) },
      options: { dump: () => still.state ?? "" },
      stop() {
        if (still.stops !== false) machine.process = null;
      },
      disk: { stored: () => ({ applied: 1, tables: still.stored ?? "" }) },
    };
    return machine as unknown as SimulatedMachine;
  });
  const record = { operation: { name: "SET x=1" }, outcome: { type: outcome } };
  return {
    cluster: {
      machines,
      scheduler: { now: 0 },
      monitor: {
        log: { commands },
        logs: {
          committedIndex: 1,
          of: () => ({ matched: 1 }),
          // Five nodes are in the peer list, and three of them bootstrapped the cluster.
          electorateAt: (_id: string, knowsBootstrap = true) => ({
            voters: ["A", "B", "C"],
            quorum: knowsBootstrap ? 2 : 3,
          }),
        },
      },
    } as unknown as Recovery["cluster"],
    runUntil: (isDone) => Promise.resolve(isDone()),
    ask: (_machine, heard) => heard(record as HistoryRecord<{ name: string }>),
  };
}

function shown({ id, leader, lastIndex = 1 }: Still): NodeStatus {
  const at = { lastIndex, durableIndex: lastIndex, commitIndex: lastIndex, appliedIndex: lastIndex };
  const { raft, ...rest } = statusOf(id, { leader, state: id === leader ? "Leader" : "Follower" });
  const peers = ["A", "B", "C"]
    .filter((peer) => peer !== id)
    .map((peer) => ({ id: peer, address: "", matchIndex: null, lag: null, contactMs: null }));
  return { ...rest, raft: { ...raft, ...at, peers } };
}

const instead = (id: string, what: Partial<Still>) =>
  well.map((still) => (still.id === id ? { ...still, ...what } : still));

test("the recovery check passes for a cluster that has converged and serves requests", async () => {
  await awaitLeader(recoveryOf(well));
  await finish(recoveryOf(well));
});

test.each([
  ["waits while the node catches up", [0, 0.3, 0.6, 1], true],
  ["fails if the node advances but never catches up", Array.from({ length: 30 }, (_, at) => at / 40), false],
])("given a lagging node, the recovery check %s", async (_what, indexes, isWell) => {
  const behind = { id: "C", leader: "A", lastIndex: 0 };
  const steps = [...indexes];
  const recovery = recoveryOf([...well.slice(0, 2), behind]);
  const runUntil: typeof recovery.runUntil = async (isDone) => {
    behind.lastIndex = steps.shift() ?? behind.lastIndex;
    return isDone();
  };
  const end = finish({ ...recovery, runUntil });
  if (isWell) await end;
  else await expect(end).rejects.toMatchObject(named("liveness", "the nodes differ"));
});

test("the recovery check reports a liveness violation if a node has no leader", async () => {
  await expect(awaitLeader(recoveryOf(instead("B", { leader: null })))).rejects.toMatchObject(
    named("liveness", "no leader of all"),
  );
});

test.each([
  ["one of three lost its disk", ["C"], "no leader of all"],
  ["two of three lost their disks", ["B", "C"], null],
])(
  "the recovery check requires a leader only if a majority kept its disks: %s",
  async (_what, lost, says) => {
    const stills = well.map(({ id }) => ({ id, leader: null, hasLostDisk: lost.includes(id) }));
    const end = awaitLeader(recoveryOf(stills));
    if (says === null) expect(await end).toBe(false);
    else await expect(end).rejects.toMatchObject(named("liveness", says));
  },
);

test("after one of three nodes loses its disk, the recovery check tolerates no leader only if bootstrap never finished", async () => {
  const after = (clusterId: string | null, commands: unknown[] = []) =>
    awaitLeader(
      recoveryOf(
        [
          { id: "A", leader: null, clusterId: null },
          { id: "B", leader: null, clusterId },
          { id: "C", leader: null, hasLostDisk: true },
        ],
        "ok",
        commands,
      ),
    );
  expect(await after(null)).toBe(false);
  await expect(after(null, ["SET x=1"])).rejects.toMatchObject(named("liveness", "no leader of all"));
  await expect(after("known")).rejects.toMatchObject(named("liveness", "no leader of all"));
});

test.each<[InvariantName, string, string, Partial<Still>]>([
  ["liveness", "a node that is behind", "the nodes differ", { lastIndex: 0 }],
  ["liveness", "a node that does not stop", "not all nodes stopped", { stops: false }],
  ["replicas-agree", "another log", "the logs of A and C differ", { log: "other" }],
  ["replicas-agree", "another state", "A holds", { state: "x=1" }],
  ["replicas-agree", "other tables", "A has stored", { stored: "x=1" }],
])("the recovery check reports a violation of %s: %s", async (invariant, _, says, what) => {
  await expect(finish(recoveryOf(instead("C", what)))).rejects.toMatchObject(named(invariant, says));
});

test("the recovery check reports a liveness violation if a node does not respond", async () => {
  await expect(finish(recoveryOf(well, "unknown"))).rejects.toMatchObject(
    named("liveness", "A does not serve: outcome unknown of SET x=1"),
  );
});

test.each([
  ["older-members", true, true],
  ["older-members", false, false],
  ["no-leader", true, false],
])(
  "if a node rejects a request with %s (cluster at its first version: %s), the recovery check passes: %s",
  async (code, isAtFirstClusterVersion, isWell) => {
    const record = { operation: { name: "LOCK x" }, outcome: { type: "none", code } };
    const ask: Recovery["ask"] = (_machine, heard) => heard(record as HistoryRecord<{ name: string }>);
    const end = finish({ ...recoveryOf(well), ask }, isAtFirstClusterVersion);
    if (isWell) await end;
    else await expect(end).rejects.toMatchObject(named("liveness", "A does not serve"));
  },
);

test.each([
  ["it is starting from a snapshot", 1, true],
  ["it is starting from a snapshot", 2, false],
  ["this node has stopped", 1, false],
])(
  "for a node that reports '%s' and rejects %i requests, the recovery check passes: %s",
  async (reason, refusals, isWell) => {
    let asked = 0;
    const ask: Recovery["ask"] = (machine, heard) => {
      Object.assign(machine.node!, { health: () => ({ healthy: false, reason }) });
      const outcome = asked++ < refusals ? { type: "none", code: "stopping" } : { type: "ok" };
      heard({ operation: { name: "GET x" }, outcome } as HistoryRecord<{ name: string }>);
    };
    const end = finish({ ...recoveryOf(well), ask });
    if (isWell) await end;
    else await expect(end).rejects.toMatchObject(named("liveness", "A does not serve"));
  },
);

/**
 * During each wait, the cluster commits 1000 entries and learner C replicates `taken` of them. C becomes a voter once it has
 * caught up.
 */
test.each([
  ["stops the clients if the lag grows", 500, "stopped"],
  ["waits under load if the lag shrinks", 1200, "under load"],
  ["fails if the lag shrinks too slowly", 1020, "stuck"],
  ["fails if the lag stays constant", 1000, "stuck"],
  ["fails if the learner replicates nothing", 0, "stuck"],
])("given a lagging learner, the recovery check %s", async (_, taken, expected) => {
  const recovery = recoveryOf(well);
  let [matched, isStopped] = [0, false];
  const logs = Object.assign(recovery.cluster.monitor.logs, { committedIndex: 500, of: () => ({ matched }) });
  const runUntil: Recovery["runUntil"] = async (isDone) => {
    if (!isStopped) Object.assign(logs, { committedIndex: logs.committedIndex + 1000 });
    matched = isStopped ? logs.committedIndex : matched + taken;
    return isDone();
  };
  const unfinished = () => (matched < logs.committedIndex ? ["C"] : []);
  const stopClients = () => {
    isStopped = true;
  };
  const end = awaitMembers({ ...recovery, runUntil }, unfinished, stopClients);
  if (expected === "stuck") await expect(end).rejects.toMatchObject(named("liveness", "the change of C"));
  else expect([await end, isStopped]).toEqual([true, expected === "stopped"]);
});

function named(invariant: InvariantName, says: string): object {
  return { invariant, message: expect.stringContaining(says) };
}
