import type { LogIndex, NodeId, RoleName, Term } from "../raft/types.ts";
import type { DiskStatus } from "../text/disk-notice.ts";

/** What a node reports about itself. */

/** @internal What a node's requests wait for now, and the total times for which applying and the disk have blocked it. */
export interface WaitState {
  readonly waitsFor: "leader" | "replication" | "applying" | null;
  readonly applyMs: number;
  readonly diskWaitMs: number;
}

/** A log entry as reported by /status, which lists only client commands. */
export interface LogLine {
  readonly term: Term;
  readonly cmd: string;
}

/** Returns a command's text for a `LogLine`, or null to use `StateMachine.describe`. */
export type Summarize = (schema: number, bytes: Uint8Array) => string | null;

export interface PeerStatus {
  readonly id: NodeId | null;
  readonly address: string;
  /** null unless this node is the leader. */
  readonly matchIndex: LogIndex | null;
  /** How many entries the peer is behind the leader. null on a follower, or if the peer has not yet responded to this leader. */
  readonly lag: number | null;
  readonly contactMs: number | null;
  /** Why RPCs to the peer fail, such as "refuses connections". Absent while they succeed, or if none is sent. */
  readonly problem?: string;
}

/**
 * A consistent view of the node. `term`, `state` and `leader` belong to the latest term that is durable on this node. The
 * log ends at the last entry that is durable or committed.
 */
export interface NodeStatus {
  readonly node: NodeId;
  readonly state: RoleName;
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly log: readonly LogLine[];
  /** The command index of `log[0]` among all client commands. */
  readonly logStart: number;
  /** The command index of the newest client command that this node knows to be committed; -1 if there is none. */
  readonly commitIndex: number;
  readonly raft: {
    readonly clusterId: string | null;
    readonly storeId: string;
    readonly address: string;
    readonly leaderAddress: string | null;
    readonly clusterSize: number;
    /** The cluster version (docs/operating/upgrading.md). */
    readonly level: number;
    /** The release that this node runs. */
    readonly version: string;
    readonly lastIndex: LogIndex;
    readonly durableIndex: LogIndex;
    readonly commitIndex: LogIndex;
    readonly appliedIndex: LogIndex;
    /** Whether the cluster is quiesced (idle, without heartbeats), as far as this node knows. */
    readonly quiet: boolean;
    /** Set if this node is a learner (a non-voting member). */
    readonly learner?: true;
    /** Set if this node is missing entries that its leader had committed an election timeout ago. */
    readonly lacksEntries?: true;
    /** A one-line reason why writes cannot commit even though there is a leader, or null if they can. */
    readonly writeProblem?: string | null;
    /** Disk space for this node's data. Absent if the host does not report it. */
    readonly disk?: DiskStatus;
    readonly peers: readonly PeerStatus[];
    /**
     * A one-line reason why this node is not participating in the cluster, or null if it is healthy. Examples are a rejected
     * peer list and a cluster mismatch.
     */
    readonly problem: string | null;
  };
}

/** A status whose log is read lazily, because it may be very long. */
export interface LazyStatus extends Omit<NodeStatus, "log"> {
  readonly log: Iterable<LogLine>;
}

export type Health =
  /**
   * `quiet`: the cluster is idle and sends no heartbeats; the next request wakes it. `diskFull`: this node rejects new
   * values. `warning`: an intermediary rejects RPCs between nodes, the leader cannot commit, the log's timestamps are far
   * ahead of the clock, or a member of the group is not participating.
   */
  | { readonly healthy: true; readonly quiet?: true; readonly diskFull?: true; readonly warning?: string }
  /** `reason` describes what is missing, e.g. "no leader heard for 2.1 s". */
  | { readonly healthy: false; readonly reason: string };
