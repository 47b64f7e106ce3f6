import type { NodeStatus } from "../../shared/health/status.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import { BACKSTOP_MS } from "../../worker/config/defaults.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { nodeIdOf } from "../cluster/machine-names.ts";
import { durableObjectsAmong } from "../cluster/simulated-durable-object.ts";
import { isUpToDate } from "../invariants/logs.ts";
import { hasMajority, roleIn } from "../invariants/members.ts";
import type { InvariantName } from "../invariants/violation.ts";
import { Violation } from "../invariants/violation.ts";
import type { HistoryRecord } from "./history.ts";

/** Liveness: after the faults have ended, the cluster must recover and serve. */

export interface Recovery {
  readonly cluster: Pick<SimulatedCluster, "machines" | "monitor" | "scheduler" | "counts">;
  /** Advances virtual time until `isDone` returns true. Resolves with false if that takes longer than `withinMs`. */
  readonly runUntil: (isDone: () => boolean, withinMs: number) => Promise<boolean>;
  /** Sends one more request to this machine, with a long timeout. */
  readonly ask: (
    machine: SimulatedMachine,
    heard: (record: HistoryRecord<{ readonly name: string }>) => void,
  ) => void;
}

/** Time limit for all nodes to follow one leader, in virtual milliseconds. */
const recoveryMs = 10_000;
/** Time limit for all nodes to catch up under load. */
const catchUpMs = 30_000;
/**
 * Time limit for all logs to become equal and applied after the last request. The wait is repeated while the slowest node
 * makes progress, because hundreds of entries take long over slow links with one entry per message.
 */
const agreementMs = 5000;
const maxAgreements = 10;
/**
 * Time limit for abandoned sessions and their lock-delays to expire. It is twice the longest TTL plus a lock-delay, on a
 * slow clock. That sum is doubled, because a new leader restarts all timers.
 */
const timersMs = 22_000;
const answerMs = 6000;
const stopMs = 4000;
/** How many requests, reads and commands, each node must serve one after the other. */
const requestsPerNode = 4;

/**
 * A learner's lag counts as growing or shrinking only if it changes by more than this many entries. Smaller changes also
 * occur while the learner just keeps pace.
 */
const steadyEntries = 10;
const maxCatchUps = 6;
/** Time limit for correcting addresses. A leader stores a new address after a few RPCs to the old address have failed. */
const addressesMs = 15_000;

/**
 * Waits until all started membership changes are complete, while clients keep writing. The wait is extended while a learner
 * is catching up. If the clients write faster than a learner can replicate, the leader is right not to promote it (thesis
 * 4.2.1). The clients are then stopped, and the change must complete. Resolves with false if lost disks left no majority.
 */
export async function awaitMembers(
  recovery: Recovery,
  unfinished: () => readonly NodeId[],
  stopClients: () => void,
): Promise<boolean> {
  const { machines, monitor, scheduler } = recovery.cluster;
  const { logs } = monitor;
  const since = scheduler.now;
  for (let round = 0; round < maxCatchUps; round++) {
    const committed = logs.committedIndex;
    const matched = new Map(machines.map(({ id }) => [id, logs.of(id).matched]));
    if (await recovery.runUntil(() => unfinished().length === 0, catchUpMs)) return true;
    const taken = (id: NodeId) => logs.of(id).matched - matched.get(id)!;
    const growth = (id: NodeId) => logs.committedIndex - committed - taken(id);
    const isOutrun = (id: NodeId) => taken(id) > 0 && growth(id) > steadyEntries;
    if (unfinished().every(isOutrun)) stopClients();
    else if (!unfinished().some((id) => growth(id) < -steadyEntries)) break;
  }
  if (lacksMajority(recovery)) return false;
  const waitedMs = Math.round(scheduler.now - since);
  throw stuck(recovery, "liveness", `the change of ${unfinished()} has not ended after ${waitedMs} ms`);
}

/** Waits until every address in the committed configuration leads to its member. */
export async function awaitAddresses(recovery: Recovery, outdated: () => readonly string[]): Promise<void> {
  if (await recovery.runUntil(() => outdated().length === 0, addressesMs)) return;
  throw stuck(recovery, "liveness", `the stored address of ${outdated()} is wrong after ${addressesMs} ms`);
}

/**
 * Waits until all nodes follow one leader. Resolves with false if lost disks left no majority of members, so that the
 * cluster must stay unavailable.
 */
export async function awaitLeader(recovery: Recovery): Promise<boolean> {
  // Check the majority too: a Durable Object that resumes its term is briefly a leader even without a majority.
  if (await recovery.runUntil(() => hasLeader(recovery) && !lacksMajority(recovery), recoveryMs)) return true;
  if (lacksMajority(recovery)) return false;
  throw stuck(recovery, "liveness", `no leader of all after ${recoveryMs} ms`);
}

/** Waits until every node has applied the entries that are committed at the time of the call. Clients keep writing meanwhile. */
export async function catchUp(recovery: Recovery): Promise<void> {
  const { committedIndex } = recovery.cluster.monitor.logs;
  const isThere = (status: NodeStatus | null) => (status?.raft.appliedIndex ?? 0) >= committedIndex;
  if (await recovery.runUntil(() => statuses(recovery).every(isThere), catchUpMs)) return;
  const what = `not all nodes reach entry ${committedIndex} within ${catchUpMs} ms while clients write`;
  throw stuck(recovery, "liveness", what);
}

/**
 * Waits until the sessions and timers that the clients abandoned have expired. If `areEvicted`, all nodes are evicted
 * Durable Objects, so the timers start only when an alarm fires.
 */
export async function awaitTimers(
  recovery: Recovery,
  unfinished: () => readonly string[],
  areEvicted = false,
): Promise<void> {
  const alarmsMs = durableObjectsAmong(recovery.cluster.machines).map(({ alarm, options }) =>
    options.clock.trueMs(BACKSTOP_MS + alarm.timersDelayMs),
  );
  const withinMs = Math.ceil(timersMs + (areEvicted ? Math.max(...alarmsMs) : 0));
  if (await recovery.runUntil(() => unfinished().length === 0, withinMs)) return;
  throw stuck(recovery, "timers-end", `${unfinished()} not ended after ${withinMs} ms`);
}

/**
 * Runs the final checks after the clients have stopped. The nodes must converge, serve more requests, converge again, hold
 * the same data, and stop. If `mayLackClusterVersion`, nodes may reject commands that need a higher cluster version.
 */
export async function finish(recovery: Recovery, mayLackClusterVersion = false): Promise<void> {
  await agree(recovery);
  for (const machine of members(recovery)) {
    for (let request = 0; request < requestsPerNode; request++) {
      if (machine.process !== null) await serve(recovery, machine, mayLackClusterVersion, true);
    }
  }
  await agree(recovery);
  compare(recovery);
  await stop(recovery);
  compareStored(recovery);
}

async function agree(recovery: Recovery): Promise<void> {
  for (let round = 0, behind = -1; round < maxAgreements; round++) {
    if (await recovery.runUntil(() => isSettled(recovery), agreementMs)) return;
    // The lowest applied index of all nodes. A node that is still starting counts as -1.
    const last = Math.min(...statuses(recovery).map((status) => status?.raft.appliedIndex ?? -1));
    if (last <= behind) break;
    behind = last;
  }
  const what = `the nodes differ, and the one furthest behind stood still for ${agreementMs} ms`;
  throw stuck(recovery, "liveness", what);
}

/**
 * Checks that a node serves a request. Earlier requests may have left a distant node so far behind that it needs a snapshot.
 * Such a node may reject a request while it installs the snapshot, but must serve the next request.
 */
async function serve(
  recovery: Recovery,
  machine: SimulatedMachine,
  mayLackClusterVersion: boolean,
  mayInstall: boolean,
): Promise<void> {
  let heard = "no answer";
  let isInstalling = false;
  recovery.ask(machine, ({ operation, outcome }) => {
    const isTooNew = outcome.type === "none" && outcome.code === "older-members";
    const isServed = outcome.type === "ok" || (mayLackClusterVersion && isTooNew);
    const health = "code" in outcome && outcome.code === "stopping" ? machine.node?.health() : undefined;
    isInstalling = health?.healthy === false && health.reason === "it is starting from a snapshot";
    heard = isServed ? "" : `outcome ${outcome.type} of ${operation.name}`;
  });
  await recovery.runUntil(() => heard !== "no answer", answerMs);
  if (isInstalling && mayInstall) {
    await agree(recovery);
    return serve(recovery, machine, mayLackClusterVersion, false);
  }
  if (heard !== "") throw fail(recovery, "liveness", `${machine.id} does not serve: ${heard}`);
}

function compare(recovery: Recovery): void {
  const { monitor } = recovery.cluster;
  let first: { id: string; log: string; state: string } | undefined;
  for (const { id, process, options } of members(recovery)) {
    if (process === null) continue;
    if (monitor.logs.of(id).matched < monitor.logs.committedIndex) {
      throw fail(recovery, "replicas-agree", `${id} does not hold all that was committed`);
    }
    const log = JSON.stringify(process.disk.written.log, ["term", "time", "checksum"]);
    const state = options.dump(process.stateMachine);
    first ??= { id, log, state };
    if (log !== first.log) throw fail(recovery, "replicas-agree", `the logs of ${first.id} and ${id} differ`);
    if (state !== first.state) {
      throw fail(recovery, "replicas-agree", `${first.id} holds ${first.state}, ${id} ${state}`);
    }
  }
}

async function stop(recovery: Recovery): Promise<void> {
  const running = members(recovery).filter(({ process }) => process !== null);
  for (const machine of running) {
    machine.onExit = () => {};
    machine.stop();
  }
  if (await recovery.runUntil(() => running.every(({ process }) => process === null), stopMs)) return;
  throw fail(recovery, "liveness", `not all nodes stopped within ${stopMs} ms`);
}

/**
 * Checks that nodes with the same applied index have stored the same data. Only tables that are derived from the log alone
 * are compared.
 */
function compareStored(recovery: Recovery): void {
  const byApplied = new Map<number, { readonly id: string; readonly tables: string }>();
  for (const machine of members(recovery).filter(({ hasLostDisk }) => !hasLostDisk)) {
    const { applied, tables } = machine.disk.stored();
    const other = byApplied.getOrInsertComputed(applied, () => ({ id: machine.id, tables }));
    if (other.tables === tables) continue;
    const both = `${other.id} has stored ${other.tables}, ${machine.id} ${tables}`;
    throw fail(recovery, "replicas-agree", `after entry ${applied}: ${both}`);
  }
}

/**
 * Whether lost disks left too few members to elect a leader. The membership is taken from the most up-to-date surviving log,
 * because only that log's node could win. A surviving machine does not count if it is only in the peer list, and not yet in
 * that log's configuration.
 */
function lacksMajority({ cluster: { machines, monitor } }: Recovery): boolean {
  if (!machines.some(({ hasLostDisk }) => hasLostDisk)) return false;
  const remaining = machines.filter(({ process }) => process !== null);
  const ids = new Set(remaining.map(({ id }) => id));
  const voters = remaining.filter(({ id }) => monitor.logs.electorateAt(id).voters.includes(id));
  if (voters.length === 0) return true;
  const logOf = ({ process }: SimulatedMachine) => process!.disk.written.log;
  const newest = voters.reduce((best, each) => (isUpToDate(logOf(best), logOf(each)) ? best : each));
  // The quorum size depends on whether a surviving node knows that the bootstrap entry is committed: until then, the voter
  // slots of nodes that never joined still count. A node knows it if it has stored the cluster id. If any command was
  // committed, a surviving follower must know it too.
  const knowsBootstrap =
    monitor.log.commands.length > 0 ||
    remaining.some(({ process }) => process!.disk.written.clusterId !== null);
  return !hasMajority(monitor.logs.electorateAt(newest.id, knowsBootstrap), (id) => ids.has(id));
}

/**
 * Returns the machines that belong to the cluster or are joining it. Excludes removed members. Also excludes a machine from
 * the initial peer list that started too late, after the cluster had dropped the voter slot reserved for it.
 */
export function members({ cluster: { machines, monitor } }: Recovery): SimulatedMachine[] {
  const configuration = monitor.logs.committedConfiguration;
  const hasOpenSlot = configuration?.slots.some(({ id }) => id === null) ?? true;
  return machines.filter(({ id, joins }) => {
    const role = roleIn(configuration, id);
    return role === null ? hasOpenSlot || joins !== null : role !== "removed";
  });
}

/** The status of each running process; null while it starts. */
function statuses(recovery: Recovery): (NodeStatus | null)[] {
  return members(recovery).flatMap(({ process, node }) =>
    process === null ? [] : [node?.status(0) ?? null],
  );
}

function hasLeader(recovery: Recovery): boolean {
  const all = statuses(recovery);
  // Tolerate reported problems if the run has a wiped or copied data directory, because the other nodes report that they
  // refuse it.
  const mayHaveProblem = recovery.cluster.monitor.refusedId !== null;
  const leader = all.find((status) => status?.state === "Leader");
  const isFollower = (status: NodeStatus | null) =>
    status?.leader === leader?.node &&
    status?.term === leader?.term &&
    (status?.raft.problem === null || mayHaveProblem || namesGivenUp(recovery, status?.raft.problem ?? ""));
  // Wait for a node that began a clean stop before the faults ended: it has yet to restart.
  const isAnyStopping = members(recovery).some(({ process }) => process?.stopping);
  return leader != null && !isAnyStopping && all.every(isFollower);
}

/**
 * Whether a node's reported `problem` is the expected result of an abandoned replacement. In that case a voter lost its
 * disk, and a new node started at the voter's address but gave up joining. The voter is still a member, so its peers keep
 * reporting that the wrong node responds at its address.
 */
function namesGivenUp({ cluster: { machines, monitor } }: Recovery, problem: string): boolean {
  const roleOf = (id: NodeId) => roleIn(monitor.logs.committedConfiguration, id);
  const lost = machines.filter(({ hasLostDisk }) => hasLostDisk);
  return lost.some(
    ({ id, address }) =>
      roleOf(id) === null &&
      problem.endsWith(`identifies itself as node ${nodeIdOf(id)}`) &&
      lost.some((old) => roleOf(old.id) === "voter" && old.address === address),
  );
}

function isSettled(recovery: Recovery): boolean {
  const all = statuses(recovery);
  const last = all[0]?.raft.lastIndex;
  const isCaughtUp = (status: NodeStatus | null) =>
    status?.raft.lastIndex === last &&
    status?.raft.commitIndex === last &&
    status?.raft.appliedIndex === last &&
    status?.raft.durableIndex === last;
  return all.every(isCaughtUp) && hasLeader(recovery);
}

/** A violation whose message has the state of every node. */
export function stuck(recovery: Recovery, invariant: InvariantName, what: string): Violation {
  const texts = statuses(recovery).map((status) => {
    if (status === null) return "one is starting";
    const { node, state, term, leader, raft } = status;
    const indexes = `${raft.lastIndex}/${raft.durableIndex}/${raft.commitIndex}/${raft.appliedIndex}`;
    return `${node} ${state} term ${term} leader ${leader} log ${indexes}${raft.problem ? ` (${raft.problem})` : ""}`;
  });
  return fail(recovery, invariant, `${what}: ${texts.join("; ")}`);
}

function fail({ cluster }: Recovery, invariant: InvariantName, detail: string): Violation {
  return new Violation(invariant, detail, cluster.scheduler.now);
}
