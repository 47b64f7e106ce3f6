import { RaftLiteError } from "../errors.ts";
import type { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import { unjoinedRestoreText, withFittingAdvice } from "../membership/identity/auto-join-advice.ts";
import type { DivergenceDetector } from "../membership/identity/divergence-detector.ts";
import type { RollbackDetector } from "../membership/identity/rollback-detector.ts";
import type { NodeOptions } from "../membership/node-options.ts";
import { nodesOf } from "../raft/configuration.ts";
import type { NodeId } from "../raft/types.ts";
import type { RaftReader } from "../replica/core.ts";
import type { DiskQuota } from "../replica/disk/disk-quota.ts";
import { lackingSpaceText } from "../replica/disk/disk-quota.ts";
import type { SlowDisk } from "../replica/disk/slow-disk.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { CatchUp } from "../replica/log/catch-up.ts";
import type { Availability, RequestKind, Unavailable } from "../replica/neighbors.ts";
import type { Clock } from "../replica/ports.ts";
import { noLeaderError } from "../replica/refusals.ts";
import type { Applier } from "../replica/state-machine/applier.ts";
import type { Fitness } from "../replica/state-machine/fitness.ts";
import type { Turns } from "../replica/turns.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { PeerRecords } from "../storage/peer-records.ts";
import { contradictionText, lostEntriesText, oldProgramText } from "./log/log-problem.ts";
import type { PeerWatch } from "./peers/peer-watch.ts";

/** A condition under which a node refuses some requests. */
type Blocker =
  | "stopping"
  /** This node has found a cluster, but that cluster has no voter slot for it. */
  | "not-a-member"
  /** This node's storage is an older copy, or differs from the committed log. */
  | "quarantined"
  /** The leader's log contradicts entries that are committed here. */
  | "contradicted"
  /** This log differs from a peer's, and it is not known yet which log is right. */
  | "diverged"
  /** This node's program cannot apply the committed entries. */
  | "program-too-old"
  /** This node's program cannot read the state of its `defineObject` object. */
  | "unfit-program"
  /** Under auto-join, no node has joined this restored one yet. The listed nodes may each have been restored too. */
  | "restored-directory"
  /** This node has not received the cluster's data yet. */
  | "no-data";

/**
 * A condition that appears in the status, in health checks or in error texts, but rejects no request. Requests wait until
 * the condition ends, or time out.
 */
type Symptom =
  | "follower-lost-entries"
  | "no-snapshot-space"
  /** Auto-join is waiting, or this node and a node in its peer list reject each other. */
  | "discovery"
  | "no-leader"
  /** For an election timeout, this follower has not heard from its leader, or this leader has not heard from a majority. */
  | "contact-lost"
  /** This node hears the leader, but its own RPCs, or those with writes, do not reach the leader. */
  | "leader-unreachable"
  | "rpcs-refused"
  | "no-majority"
  /** This node leads, and its entries do not commit. */
  | "commits-stalled"
  | "catching-up";

/** A condition that is currently true for the node. Code checks `name`; `text` is a one-line message for users. */
interface NodeCondition<Name extends Blocker | Symptom> {
  readonly name: Name;
  readonly text: string;
}

/**
 * Whether a node serves: the conditions that each kind of request or report checks, in order of precedence.
 *
 * Peers' messages have no row, because a node that serves no client must still vote and replicate. The exception is
 * `quarantined`, under which peers/ neither sends nor accepts Raft messages.
 *
 * `blockerOf` repeats the rows `request` and `pending` as shortcuts. Change both places together.
 */
export const CHECKS = {
  /**
   * The conditions that reject a new write, linearizable read or renewal. A suspected log mismatch (`contradicted`,
   * `diverged`) is not among them, because a majority must confirm these requests anyway. Once accepted, a request is also
   * subject to the list `pending`.
   */
  request: ["stopping", "quarantined", "unfit-program", "restored-directory"],
  /**
   * Checked for a new blocking read. The wait itself returns no data, and the reads before and after it have their own
   * checks.
   */
  wait: ["stopping"],
  /**
   * The conditions that reject requests which are already waiting. Checked in every loop turn. `stopping` is omitted,
   * because a shutdown lets these requests finish. Under other conditions, such as a suspected log mismatch or an unfinished
   * auto-join, the requests keep waiting until they succeed or time out.
   */
  pending: ["not-a-member", "unfit-program", "program-too-old"],
  /**
   * The conditions that reject the retry of an applied write. The retry only looks up the stored result, which works even on
   * a node that is still draining or has an outdated program. So only doubts about the local data count.
   */
  repeat: ["quarantined", "contradicted", "diverged"],
  /**
   * Checked for a stale read. `stopping` is omitted, because the read does not need the loop. `unfit-program` is omitted,
   * because the program's read handler fails by itself.
   */
  staleRead: [
    "not-a-member",
    "quarantined",
    "contradicted",
    "diverged",
    "program-too-old",
    "restored-directory",
    "no-data",
  ],
  /**
   * Checked for a stale backup. It must work even on a node that rejects all other requests, because that node may hold the
   * only copy of some writes.
   */
  staleBackup: ["no-data"],
  /**
   * The conditions that the status reports as `problem`. `not-a-member` is omitted, because `discovery` reports it. A
   * missing leader and a lag are omitted, because they have their own status fields.
   */
  status: [
    "quarantined",
    "diverged",
    "contradicted",
    "follower-lost-entries",
    "no-snapshot-space",
    "unfit-program",
    "program-too-old",
    "restored-directory",
    "discovery",
  ],
  /**
   * The conditions that make a node unhealthy. `follower-lost-entries` and `discovery` are omitted, because a problem at
   * another node can cause them.
   */
  health: [
    "quarantined",
    "contradicted",
    "diverged",
    "program-too-old",
    "unfit-program",
    "no-snapshot-space",
    "restored-directory",
  ],
  /**
   * Further conditions that make a node unhealthy, unless it is quiesced. `not-a-member` and `no-data` need not be
   * listed, because such nodes already fail `no-leader` and `catching-up` respectively.
   */
  awakeHealth: ["no-leader", "contact-lost", "leader-unreachable", "commits-stalled", "catching-up"],
  /**
   * Possible causes of a failed `awakeHealth` check. The first one that holds is appended to the health message, in
   * parentheses.
   */
  healthCause: ["discovery", "leader-unreachable", "rpcs-refused"],
  /** The conditions of which a healthy node warns. Nodes that refuse each other may each be healthy, in different clusters. */
  healthWarning: ["discovery"],
  /**
   * The possible reasons why no leader is known. Problems with the program or the disk space are omitted, because a node can
   * follow a leader despite them.
   */
  noLeader: [
    "quarantined",
    "diverged",
    "contradicted",
    "follower-lost-entries",
    "discovery",
    "leader-unreachable",
    "no-majority",
  ],
} as const;

interface ConditionsParts {
  readonly applier: Applier;
  readonly catchUp: CatchUp;
  readonly clock: Clock;
  readonly diskQuota: DiskQuota;
  readonly directory: PeerDirectory;
  readonly divergence: DivergenceDetector;
  readonly durable: DurableView;
  readonly fitness: Fitness;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly peerRecords: PeerRecords;
  readonly raft: RaftReader;
  readonly rollbackDetector: RollbackDetector;
  readonly slowDisk: SlowDisk;
  readonly turns: Turns;
  readonly watch: PeerWatch;
}

/** Evaluates the rows of `CHECKS` at one node. */
export class NodeConditions implements Availability {
  readonly #parts: ConditionsParts;
  /** False once it is certain that `restored-directory` never holds again. */
  #mayAwaitJoiner: boolean;

  constructor(parts: ConditionsParts) {
    this.#parts = parts;
    this.#mayAwaitJoiner = parts.options.start?.type === "auto-join" && parts.log.firstIndex > 1;
  }

  /** Returns the first condition of the row that holds, or null. */
  firstOf<Name extends Blocker | Symptom>(row: readonly Name[]): NodeCondition<Name> | null {
    for (const name of row) {
      const text = this.#describe(name);
      if (text === null) continue;
      const { id, options } = this.#parts;
      return { name, text: withFittingAdvice(text, id, options.start?.type === "auto-join") };
    }
    return null;
  }

  blockerOf(kind: RequestKind): Unavailable | null {
    const { applier, directory, fitness, peerRecords, turns } = this.#parts;
    // Shortcuts for the two rows that are checked in every turn and for every write. They save a call for each condition.
    if (fitness.problem === null) {
      if (kind === "pending" && applier.problem === null && directory.discovery.outside === null) return null;
      if (kind === "request" && turns.isOpen && peerRecords.problem === null && !this.#mayAwaitJoiner)
        return null;
    }
    const blocker = this.firstOf<Blocker>(CHECKS[kind]);
    return blocker && { name: blocker.name, errorOf: (outcome) => this.#errorOf(blocker, outcome) };
  }

  #errorOf({ name, text }: NodeCondition<Blocker>, outcome: "none" | "unknown"): RaftLiteError {
    if (name === "quarantined" || name === "contradicted" || name === "diverged")
      return noLeaderError("this node is not serving clients", outcome, text);
    const code = name === "unfit-program" ? this.#parts.fitness.problem!.code : name;
    return new RaftLiteError(code, text, { status: 503, details: { outcome } });
  }

  whyNoLeader(): string | null {
    return this.firstOf(CHECKS.noLeader)?.text ?? null;
  }

  whyNoAnswer(): string | null {
    const { durable, slowDisk, watch } = this.#parts;
    const cause = durable.view.leader === null ? this.whyNoLeader() : watch.leaderProblem();
    const { problem } = slowDisk;
    return cause === null || problem === null ? (cause ?? problem) : `${cause}; ${problem}`;
  }

  /** Returns the text of a condition, or null if the condition does not hold. */
  #describe(name: Blocker | Symptom): string | null {
    const { applier, catchUp, directory, diskQuota, divergence, durable, fitness } = this.#parts;
    const { id, raft, rollbackDetector, turns, watch } = this.#parts;
    const { view } = durable;
    switch (name) {
      case "stopping":
        return turns.isOpen ? null : `node ${id} is stopping`;
      case "quarantined":
        return rollbackDetector.problem;
      case "unfit-program":
        return fitness.problem?.message ?? null;
      case "not-a-member":
        return directory.discovery.outside?.message ?? null;
      case "program-too-old":
        return applier.problem === null ? null : oldProgramText(applier.problem);
      case "contradicted":
        return view.contradictedBy && contradictionText(view.contradictedBy);
      case "diverged":
        return divergence.problem;
      case "restored-directory":
        return this.#awaitsJoiner() ? unjoinedRestoreText(id) : null;
      case "no-data":
        return catchUp.hasData
          ? null
          : `node ${id} has no data yet: try another node, or wait until its /health returns 200`;
      case "follower-lost-entries": {
        const follower = view.peers.find(({ lostEntries }) => lostEntries);
        return follower === undefined ? null : lostEntriesText(follower.id);
      }
      case "no-snapshot-space":
        return diskQuota.lackingForSnapshot === 0 ? null : lackingSpaceText(diskQuota.lackingForSnapshot);
      case "discovery":
        return directory.problems.describe();
      case "no-leader":
        return raft.contactAt() === null ? "no leader is known" : null;
      case "contact-lost":
        return this.#describeSilence();
      case "leader-unreachable":
        return watch.leaderProblem();
      case "rpcs-refused":
        return watch.callProblem();
      case "no-majority":
        return watch.majorityProblem();
      case "commits-stalled":
        return view.role === "Leader" ? watch.writeProblem() : null;
      case "catching-up":
        return catchUp.problem;
    }
  }

  #awaitsJoiner(): boolean {
    const { log } = this.#parts;
    this.#mayAwaitJoiner &&= log.configurations.every(({ configuration }) =>
      nodesOf(configuration).every(({ storeId }) => storeId === log.storeId),
    );
    return this.#mayAwaitJoiner;
  }

  #describeSilence(): string | null {
    const { clock, raft } = this.#parts;
    const now = clock.now();
    const silentMs = now - (raft.contactAt() ?? now);
    if (silentMs <= raft.maxElectionTimeoutMs()) return null;
    const whom = raft.role === "Leader" ? "a majority" : `leader ${raft.leader}`;
    return `no contact with ${whom} for ${(silentMs / 1000).toFixed(1)} s`;
  }
}
