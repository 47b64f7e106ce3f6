import type { ErrorCode } from "../../error-codes.ts";
import type { CampaignCause, LogIndex, NodeId, RaftTrace, Term } from "../../raft/types.ts";

/**
 * The typed events that a node emits. They are the source of log lines, and can also be used for traces, metrics and
 * diagrams. The core reports indexes and ranges. The events here add what only the node knows: commands and peers.
 */
export type NodeTrace =
  /**
   * The node accepts requests. `port` is null if the node does not listen on a port. `clientPort` is set if clients use a
   * separate port. `stored` is set if a Durable Object's node had state.
   */
  | {
      readonly type: "started";
      readonly port: number | null;
      readonly clientPort?: number;
      /** Who is served. Absent if the node listens only on loopback, or on no port. */
      readonly serves?: Served;
      readonly stored?: { readonly term: Term; readonly leader: NodeId | null };
    }
  /**
   * Follows `started` if the data directory contains existing state. `entries` counts client commands, as /status does. A
   * Durable Object does not report it, because it restarts after every eviction.
   */
  | {
      readonly type: "resumed";
      readonly directory: string;
      readonly term: Term;
      readonly entries: number;
      /** Tells the user how to discard the stored state and start afresh. Present only if doing so is safe. */
      readonly advice?: string;
    }
  | { readonly type: "stopping" }
  | { readonly type: "stopped" }
  /** A client command entered this node's log. `cmd` may be a lazy getter, because most commands are never shown. */
  | {
      readonly type: "entry-appended";
      readonly leader: boolean;
      readonly term: Term;
      readonly ordinal: number;
      readonly cmd: string;
    }
  /** A client command is known to be committed. `ordinal` is what users see as its index. */
  | {
      readonly type: "entry-committed";
      readonly leader: boolean;
      readonly ordinal: number;
      readonly index: LogIndex;
    }
  /** A client command was applied. `cmd` may be a lazy getter, as in `entry-appended`. */
  | { readonly type: "entry-applied"; readonly ordinal: number; readonly cmd: string }
  /** A user has cut the links between this node and the others, or has restored them. */
  | { readonly type: "links"; readonly isCutOff: boolean }
  /** The node is joining a cluster and is `lag` entries behind. `lag` is null if unknown. */
  | { readonly type: "joining"; readonly lag: number | null }
  | { readonly type: "joined"; readonly role: "voter" | "learner" }
  /** The leader no longer has the entries after `after` that this node needs, and is sending it a snapshot. */
  | { readonly type: "snapshot-begun"; readonly from: NodeId; readonly after: LogIndex }
  /** This node aborted a snapshot that a follower was reading, or could not start it. */
  | { readonly type: "snapshot-not-sent"; readonly to: NodeId; readonly problem: string }
  /**
   * A received snapshot is unusable, so the node fetches it again. `problem` completes the sentence "the snapshot cannot be
   * used:".
   */
  | { readonly type: "snapshot-failed"; readonly problem: string }
  /** The node has replaced its data with the snapshot, which ends with entry `index`. */
  | { readonly type: "snapshot-taken"; readonly index: LogIndex }
  /** A human-readable message about the flight recorder: the recording has stopped or resumed. */
  | { readonly type: "recording"; readonly message: string }
  /** A human-readable message about the host, for example that a token file or a certificate was reloaded. */
  | { readonly type: "notice"; readonly message: string; readonly isAboutProgram?: true }
  /**
   * A user function of a `defineObject` object has thrown. `what` identifies the function, and `error` contains the stack
   * trace.
   */
  | { readonly type: "program-failed"; readonly what: string; readonly error: string }
  /** The state machine's state cannot be stored, so every start applies the log from an earlier entry on. Reported once. */
  | { readonly type: "state-not-stored"; readonly reason: string }
  /** The tables in `stateTables` cannot be copied, so the log is not compacted. Reported once for each reason. */
  | { readonly type: "tables-not-copied"; readonly reason: string }
  /** The disk has no space left for new values, or has space again. Sizes in bytes. */
  | {
      readonly type: "disk";
      readonly isFull: boolean;
      readonly used: number;
      readonly quota: number;
      readonly free: number;
    }
  /**
   * This node's program is older than the other members' and cannot apply the committed entries, so the node does not serve
   * clients.
   */
  | { readonly type: "program-too-old"; readonly problem: string }
  /** Every RPC to a peer has failed for several seconds. `peer` is null if its id is unknown. */
  | {
      readonly type: "peer-unreached";
      readonly peer: NodeId | null;
      readonly address: string;
      /** The failure, phrased to follow the address in a sentence: "refuses connections". */
      readonly problem: string;
    }
  /** The peer has responded for the first time since `peer-unreached`. */
  | { readonly type: "peer-reached"; readonly peer: NodeId | null; readonly address: string }
  /** Immediately precedes the `candidate` event of an election that was not caused by a timeout. */
  | {
      readonly type: "candidacy-cause";
      readonly cause: Exclude<CampaignCause, "timeout">;
      /** The previous leader; null if unknown. */
      readonly leader: NodeId | null;
    }
  /** This node has been without a leader for several seconds. `peers` lists the nodes it is waiting for. */
  | { readonly type: "no-majority"; readonly peers: readonly AwaitedPeer[] }
  /**
   * This node rejected a peer, or was rejected by it, because of a different cluster, a peer list of a different length or a
   * wiped data directory. With code `cross-site` it rejected a web page, whose origin is `address`. `peer` and `address` are
   * null if unknown. Every rejection is reported; the logger suppresses duplicates.
   */
  | {
      readonly type: "refused";
      readonly peer: NodeId | null;
      readonly address: string | null;
      readonly code: ErrorCode;
      /** A one-line message that is understandable without the other fields. */
      readonly message: string;
    };

/** A peer that a node without a leader waits for. */
export interface AwaitedPeer {
  readonly id: NodeId | null;
  readonly address: string;
  /** Why RPCs to the peer fail, phrased to follow the address in a sentence: "refuses connections". */
  readonly problem: string;
}

export type NodeEvent = {
  /** The time of the event, according to the host's monotonic clock (`Clock.now`). */
  readonly now: number;
  readonly trace: RaftTrace | NodeTrace;
};

/** Whom a node serves: only its own machine and its peers, clients with a token, or everyone. */
export type Served = "peers" | "tokens" | "everyone";

/** A stage in a node's processing of a client command. */
export type EntryStep = "appended" | "committed" | "applied";

/**
 * Lets a logger count commands in bulk. It is called first with the size of a batch (`count`) and the position of the
 * batch's last command (`commandIndex`). If it returns true, the node does not create an event for each command. That saving
 * matters at a hundred thousand commands per second.
 */
export type EntryCounter = (
  step: EntryStep,
  count: number,
  commandIndex: number,
  leader: boolean,
  now: number,
) => boolean;

/** Receives a node's events. It is called synchronously, so it must be fast and must not throw. */
export type NodeEventSink = (event: NodeEvent) => void;
