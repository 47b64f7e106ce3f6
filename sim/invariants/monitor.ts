import { InvariantViolation } from "../../shared/errors.ts";
import type { NodeStatus } from "../../shared/health/status.ts";
import {
  CLUSTER_VERSION_WITH_CHANGES,
  CLUSTER_VERSION_WITH_GROUPS,
  FIRST_CLUSTER_VERSION,
} from "../../shared/raft/cluster-version.ts";
import type { CampaignCause, LogIndex, NodeId } from "../../shared/raft/types.ts";
import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";
import { BOOTS_PER_GENERATION, MachineNames, machineOrigin, nodeIdOf } from "../cluster/machine-names.ts";
import type { DiskContent } from "../cluster/observed-disk.ts";
import type { WireMessage } from "../cluster/wire-exchange.ts";
import { readExchange } from "../cluster/wire-exchange.ts";
import type { Counts } from "../counts.ts";
import { CommittedLog } from "./committed-log.ts";
import { EffectInvariants } from "./effects.ts";
import { ElectionInvariants } from "./elections.ts";
import { LogInvariants } from "./logs.ts";
import { roleIn } from "./members.ts";
import { SentNumberInvariants } from "./sent-numbers.ts";
import { statusCheck } from "./status.ts";
import type { InvariantName, Report } from "./violation.ts";
import { Violation } from "./violation.ts";

/**
 * The codes with which a node may legitimately refuse a peer during membership changes. The monitor ignores these refusals.
 * A wrong refusal is still caught, because the refused node then fails the liveness checks in recovery.ts.
 */
const refusalsOfChanges = ["removed", "join-refused", "not-a-member"];
const refusalsAtReusedAddress = ["wrong-id", "two-ids-at-one-address"];
const versionBeforeChanges = `level ${CLUSTER_VERSION_WITH_GROUPS}, but this cluster is at level ${CLUSTER_VERSION_WITH_CHANGES}`;
const refusalsOfNamesakes = ["wrong-store", "duplicate-id"];

/** The names under which events are counted. */
const countedAs: Partial<Record<NodeEvent["trace"]["type"], string>> = {
  candidate: "elections",
  leader: "leaders",
  truncated: "truncations",
  "snapshot-taken": "snapshots taken in",
  "transfer-started": "transfers",
  "late-wake": "late wakes",
  "gave-up": "objects: gave up",
};

interface MonitorOptions {
  readonly now: () => number;
  readonly counts: Counts;
  /** Receives one line for every event. */
  readonly trace?: ((line: string) => void) | undefined;
  /** The invariants whose violations are reported. Default: all. */
  readonly watched?: readonly InvariantName[] | undefined;
}

/** Receives what a machine reports of its node, its disk and its state machine. */
export type MachineObserver = Pick<
  Monitor,
  | "started"
  | "opened"
  | "ended"
  | "failed"
  | "written"
  | "synced"
  | "applied"
  | "dumped"
  | "traced"
  | "leaves"
  | "report"
>;

/**
 * Checks everything that the nodes write, send, apply and report against the invariants. It is called from within the
 * nodes, so it never throws. It keeps the first violation, and the simulation polls for it after each step.
 */
export class Monitor {
  readonly logs: LogInvariants;
  readonly elections: ElectionInvariants;
  readonly effects: EffectInvariants;
  readonly sentNumbers: SentNumberInvariants;
  readonly log = new CommittedLog();
  readonly names = new MachineNames();
  readonly #checkStatus: ReturnType<typeof statusCheck>;
  #options: MonitorOptions;
  readonly #counts: Counts;
  /** The index that each state machine has reached, either at its last start or by applying entries since. */
  readonly #reached = new Map<NodeId, LogIndex>();
  #firstCandidate: { readonly id: NodeId; readonly cause: CampaignCause } | null = null;
  #clusterId: string | null = null;
  /** Whether any client has received a response. */
  hasServed = false;
  violation: Violation | null = null;
  /** The number of leader changes since the first response to a client. */
  leaderChanges = 0;
  /**
   * The id of the node that has a wiped or copied data directory, and that its peers must refuse. Null until that fault is
   * injected.
   */
  refusedId: NodeId | null = null;
  /** Called once, with the next node that becomes leader. */
  onLeader: ((id: NodeId) => void) | null = null;
  /** Called once, with the next node that grants a vote. */
  onVote: ((id: NodeId) => void) | null = null;
  /** Called once, with the next node that campaigns in a new cluster before its election timeout. */
  onEarlyCandidate: ((id: NodeId) => void) | null = null;
  /** Called with the leader's id on each configuration change. Null in runs without membership changes. */
  onChange: ((id: NodeId) => void) | null = null;
  /** Whether a new node has the address of an earlier node. Peers may still send RPCs for the earlier node there. */
  hasReusedAddress = false;
  /**
   * Whether any node has run a `defineStateMachine` program. Once the cluster has switched to `defineObject`, peers refuse
   * such a node because its cluster version is too low.
   */
  hasEarlierProgram = (): boolean => false;
  /** Machines whose id will be taken over by another machine. */
  readonly superseded = new Set<string>();
  /** Listeners that are called once, when any node writes the cluster's first log entry. */
  readonly onBootstrap: (() => void)[] = [];

  constructor(ids: readonly NodeId[], options: MonitorOptions) {
    this.#options = options;
    this.#counts = options.counts;
    this.logs = new LogInvariants(ids, this.report);
    this.elections = new ElectionInvariants(this.logs, this.report);
    this.effects = new EffectInvariants(this.report);
    this.sentNumbers = new SentNumberInvariants(this.report);
    this.#checkStatus = statusCheck(this.report);
  }

  readonly report: Report = (invariant, detail, cause) => {
    const { watched, now } = this.#options;
    if (watched?.includes(invariant) === false) return;
    this.violation ??= new Violation(invariant, detail, now(), cause === undefined ? undefined : { cause });
  };

  /** Restricts reporting to `invariants` from now on. Used before injecting a fault that breaks Raft's assumptions. */
  watchOnly(invariants: readonly InvariantName[]): void {
    const watched = invariants.filter((one) => this.#options.watched?.includes(one) !== false);
    this.#options = { ...this.#options, watched };
  }

  shown(status: NodeStatus, id = status.node): void {
    const { durable, commit } = this.logs.of(id);
    this.#checkStatus(status, durable, commit);
  }

  started(id: NodeId, content: DiskContent): void {
    const { term, log, applied, start } = content;
    this.does(id, "starts", { term, lastIndex: log.length, applied, start });
    this.logs.started(id, content);
    this.elections.started(id, content);
    this.sentNumbers.started(id, content.boot);
    this.effects.started(id, applied);
    this.log.started(id, applied, this.#committedOn(content));
  }

  /** Returns the index of the newest committed entry in a disk's log. */
  #committedOn({ log }: DiskContent): LogIndex {
    let index = Math.min(log.length, this.logs.committedIndex);
    while (index > 0 && log[index - 1]?.term !== this.logs.committedTerm(index)) index--;
    return index;
  }

  /**
   * Records that the state machine of node `id` starts at index `applied`. For a state machine that persists nothing,
   * `applied` is below the applied index on disk.
   */
  opened(id: NodeId, applied: LogIndex): void {
    this.#reached.set(id, applied);
    this.effects.started(id, applied);
  }

  ended(id: NodeId): void {
    this.does(id, "ends");
    this.logs.leadsNoMore(id);
  }

  /** Called when a node exits because it has learned of its removal. Checks that the removal is committed. */
  retired(id: NodeId): void {
    this.#counts.add("members: told of their removal");
    if (roleIn(this.logs.committedConfiguration, id) === "removed") return;
    this.report("nobody-is-refused", `${id} ends as a removed node, and its removal is not committed`);
  }

  /** Reports a violation for a node that failed although its storage was working. */
  failed(id: NodeId, error: unknown): void {
    const isAssertion = error instanceof InvariantViolation;
    const what = isAssertion ? `assertion ${error.message}` : ((error as Error)?.stack ?? error);
    this.report("node-does-not-fail", `${id}: ${what}`, error);
  }

  written(id: NodeId, content: DiskContent, from: LogIndex): void {
    const { start, applied } = content;
    this.names.record(id, content.storeId);
    if (start > this.logs.of(id).written.start) this.#counts.add("steps of shortening a log");
    if (start > applied) {
      const problem = `${id} has removed entries up to ${start}, and has stored what was applied up to ${applied}`;
      this.report("removed-was-applied", problem);
    }
    if (content.clusterId !== null) this.#noteCluster(id, content.clusterId);
    this.logs.written(id, content, from);
    if (content.log.length > 0) for (const call of this.onBootstrap.splice(0)) call();
  }

  synced(id: NodeId, content: DiskContent): void {
    const { term, applied } = this.logs.of(id).durable;
    if (content.applied < applied) {
      this.report("monotonic-applied", `${id} stores ${content.applied} as applied after ${applied}`);
    }
    if (content.term < term) {
      this.report("monotonic-term", `${id} stores term ${content.term} after ${term}`);
    }
    this.logs.synced(id, content);
  }

  /**
   * Returns the highest index that the node knows to be committed. While the node restarts from a received snapshot, its
   * stored applied index counts too. The node replays entries before the monitor hears of the snapshot, so those entries
   * would otherwise look applied but not committed.
   */
  knownCommitted(id: NodeId): LogIndex {
    const { commit, written, durable } = this.logs.of(id);
    const isStarting = written.boot > durable.boot;
    return isStarting ? Math.max(commit, written.applied) : commit;
  }

  applied(id: NodeId, entry: LogEntry, result: unknown, commit = this.knownCommitted(id)): void {
    this.#reached.set(id, entry.index);
    const origin = entry.data.origin && machineOrigin(entry.data.origin, this.logs.committedConfiguration);
    const named = origin === entry.data.origin ? entry : { ...entry, data: { ...entry.data, origin } };
    this.effects.applied(id, named, result, commit, this.logs.committedTerm(entry.index));
    const clusterVersion =
      this.logs.committedLog[entry.index - 1]?.configuration?.level ?? FIRST_CLUSTER_VERSION;
    if (clusterVersion === FIRST_CLUSTER_VERSION) this.#counts.add("commands applied at the first level");
    this.log.applied(id, entry, result, this.#options.now(), clusterVersion);
  }

  dumped(id: NodeId, index: LogIndex, dump: string): void {
    this.effects.dumped(id, index, dump);
  }

  traced(id: NodeId, { trace: event }: NodeEvent): void {
    this.does(id, event.type, event);
    const counted = countedAs[event.type];
    if (counted !== undefined) this.#counts.add(counted);
    switch (event.type) {
      case "term":
        this.elections.reaches(id, event.term);
        this.logs.leadsNoMore(id);
        break;
      case "candidate":
        this.#noteCandidate(id, event.cause);
        break;
      case "leader":
        if (this.hasServed) this.leaderChanges++;
        this.elections.leads(id, event.term);
        this.logs.leads(id, event.term);
        callOnce(this, "onLeader", id);
        break;
      case "follows":
      case "stepped-down":
        if (event.type === "stepped-down") this.#counts.add(`stepped down: ${event.cause}`);
        this.logs.leadsNoMore(id);
        break;
      case "vote-granted":
        if (!event.preVote) callOnce(this, "onVote", id);
        break;
      case "configuration":
        if (this.logs.of(id).leads === null) break;
        this.logs.proposes(id, event.index, this.names.configuration(event.configuration));
        if (event.index > 1) this.onChange?.(id);
        break;
      case "truncated":
        this.logs.truncated(id, event.from);
        break;
      case "snapshot-taken":
        if (roleIn(this.logs.committedConfiguration, id) === "learner")
          this.#counts.add("snapshots taken in by learners");
        // After installing a snapshot, a node reloads its state from storage. So the invariants treat the installation as a
        // restart.
        this.started(id, this.logs.of(id).durable);
        this.effects.started(id, this.#reached.get(id) ?? 0);
        break;
      case "committed":
        this.logs.committed(id, event.index, event.previous);
        break;
      case "refused":
        if (this.refusedId === null || (event.peer !== null && event.peer !== this.refusedId)) {
          this.#noteRefusal(id, event.code, event.message);
        }
        break;
      case "quiet":
        this.#counts.add(event.leader === nodeIdOf(id) ? "silent clusters" : "silences");
        this.elections.quiesces(id, event.term, event.leader);
        break;
      default:
        break;
    }
  }

  /**
   * Counts the kinds of bootstrap elections. A bootstrap is contested if a second node campaigns before the first entry is
   * committed.
   */
  #noteCandidate(id: NodeId, cause: CampaignCause): void {
    // Count only elections that bootstrap a cluster. An election after a wake-up never does: a group of Durable Objects
    // writes its first entry without an election.
    if (this.logs.committedIndex > 0 || cause === "wake") return;
    const first = this.#firstCandidate ?? { id, cause };
    const kind = first.cause === "founding" ? "early" : "after a timeout";
    if (this.#firstCandidate === null) this.#counts.add(`founding: ${kind}`);
    else if (id !== first.id) this.#counts.add(`founding: ${kind}, contested`);
    this.#firstCandidate = first;
    if (cause === "founding") callOnce(this, "onEarlyCandidate", id);
  }

  /** Checks the messages in an RPC request or response that node `id` sends. */
  leaves(id: NodeId, to: NodeId, body: ExchangeBody, durable = this.logs.of(id).durable): void {
    const { clusterId, messages, toStoreId } = readExchange(body, nodeIdOf(to));
    // Skip an RPC that is meant for a different node, which had the receiver's address before or shares the receiver's id.
    const mayBeForAnother = this.hasReusedAddress || this.superseded.size > 0;
    if (mayBeForAnother && toStoreId && toStoreId !== this.logs.of(to).durable.storeId) return;
    if (clusterId) this.#noteCluster(id, clusterId);
    for (const message of messages ?? []) {
      this.does(id, `→ ${to}`, message);
      this.#check(id, to, message, durable);
      this.sentNumbers.sends(id, message, durable.boot);
    }
  }

  #check(id: NodeId, to: NodeId, message: WireMessage, durable: DiskContent): void {
    switch (message.type) {
      case "RequestVoteResponse":
        if (message.voteGranted && !message.preVote) {
          this.elections.votes(id, to, message.requestTerm ?? message.term, durable);
        }
        break;
      case "AppendEntries":
        if (message.leaderId !== nodeIdOf(id)) {
          this.report("election-safety", `${id} sends entries in the name of ${message.leaderId}`);
        }
        this.elections.leads(id, message.term);
        break;
      case "AppendEntriesResponse":
        if (message.success) this.logs.acknowledges(id, to, message.term, message.matchIndex ?? 0);
        break;
      case "Forward":
        if ((message.boot ?? 0) % BOOTS_PER_GENERATION !== durable.boot) {
          const problem = `${id} speaks in start ${message.boot}, its disk says ${durable.boot}`;
          this.report("boot-is-fresh", problem);
        }
        break;
    }
  }

  /**
   * Adds an event of node `id` to the trace. The event is an action of the node, or something that the simulator does to the
   * node.
   */
  does(id: NodeId, what: string, details: unknown = {}): void {
    const { trace, now } = this.#options;
    trace?.(
      `${now().toFixed(3).padStart(11)} ${id} ${what} ${typeof details === "string" ? details : JSON.stringify(details)}`,
    );
  }

  /**
   * Reports a violation if a node refuses a peer without a legitimate reason. `peer-lists-differ` is tolerated: if a node is
   * in its own peer list and was stopped during peer discovery, it may count itself twice until it gets its own response.
   * recovery.ts checks that this problem goes away.
   */
  #noteRefusal(id: NodeId, code: string, message: string): void {
    if (this.onChange !== null && refusalsOfChanges.includes(code)) return;
    if (code === "protocol-version" && this.hasEarlierProgram() && message.includes(versionBeforeChanges))
      return;
    if (this.hasReusedAddress && refusalsAtReusedAddress.includes(code)) return;
    if (refusalsOfNamesakes.includes(code) && this.#mayBeOfSuperseded(id, message)) return;
    if (code === "peer-lists-differ") this.#counts.add("lists that seemed to differ");
    else this.report("nobody-is-refused", `${id}: ${code}: ${message}`);
  }

  /**
   * Whether a refusal can be explained by a reused node id. When a new machine takes over an id, peers rightly refuse the
   * old machine. A refusal of the new machine is a violation.
   */
  #mayBeOfSuperseded(id: NodeId, message: string): boolean {
    const words = message.split(/\W+/);
    const isAboutItself = message.endsWith(`--replace ${nodeIdOf(id)}`);
    if (isAboutItself) return this.superseded.has(id);
    return [...this.superseded].some((name) => words.includes(nodeIdOf(name)));
  }

  #noteCluster(id: NodeId, clusterId: string): void {
    this.#clusterId ??= clusterId;
    if (clusterId !== this.#clusterId) {
      this.report("one-cluster", `${id} belongs to cluster ${clusterId}, others to ${this.#clusterId}`);
    }
  }
}

function callOnce(monitor: Monitor, listener: "onLeader" | "onVote" | "onEarlyCandidate", id: NodeId): void {
  const call = monitor[listener];
  monitor[listener] = null;
  call?.(id);
}
