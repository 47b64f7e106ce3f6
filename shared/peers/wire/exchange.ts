import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { ExchangeBody } from "../../replica/ports.ts";
import type { KnownStore } from "../../storage/peer-records.ts";

/**
 * An exchange is a batched RPC: the request carries one-way messages to a peer, and the reply carries that peer's messages
 * back.
 */

/** What a node reports about its own data directory and those of its peers (rollback-detector.ts). */
export interface Histories {
  /**
   * The newest entry that the sender has on disk and knows to be committed. Peers remember it, to detect a later rollback of
   * the sender's storage.
   */
  readonly held?: { readonly index: LogIndex; readonly term: Term };
  /** What the sender remembers of its peers' directories. */
  readonly known?: readonly KnownStore[];
  /** Why the sender is quarantined, if it is. */
  readonly problem?: string;
}

/** The options of a request to join a cluster. */
export interface JoinOptions {
  /** The voter to replace. If this is the joining node's own id, the earlier member with that id is replaced. */
  readonly replaces?: NodeId;
  /** The node stays a learner. */
  readonly stays?: true;
  /**
   * Sent with `--auto-join`: the only cluster that may add the node. The node may reuse the id of a removed member and does
   * not replace any member.
   */
  readonly cluster?: string;
}

/** The sender's identity. Sent with every exchange, in both directions. */
export interface Introduction extends Histories {
  /** The cluster version of the sender's log. A release that does not support it must reject the RPC. */
  readonly version: number;
  /** The sender supports all cluster versions up to this one. Default: the first cluster version. */
  readonly level?: number;
  /**
   * A store's highest cluster version. It is sent apart from `level`, because it does not include an object's cluster version
   * (`knowsClusterVersion`).
   */
  readonly extraLevel?: number;
  /** The sender's release number. A sender without one is refused (`mayBePeer`). */
  readonly release?: string;
  /** The version of the sender's state machine; absent: 1. */
  readonly stateMachineVersion?: number;
  /** The sender's cluster id, or null until the sender knows that the cluster's first entry is committed. */
  readonly clusterId: string | null;
  readonly id: NodeId;
  readonly storeId: string;
  /** The cluster size that the sender's peer list implies, including the sender. Absent once the sender knows its cluster. */
  readonly size?: number;
  /** The random id of the sender's incarnation (one start of the node). A hand-written message has none. */
  readonly run?: string;
  /** The address that peers try when the configured one fails: a base URL, or `:PORT` on the machine that the RPC comes from. */
  readonly address?: string;
  /**
   * With `joins`: more addresses in the format of `address`, to be tried in this order if the sender does not answer at
   * `address`.
   */
  readonly otherAddresses?: readonly string[];
  /**
   * How many removed members had the sender's node id before it. The field is omitted if there were none, and until the
   * entry that added the sender to the cluster is committed.
   */
  readonly generation?: number;
  /** The sender has no disk space for new values. The leader rejects such writes unless a majority has space (cluster-space.ts). */
  readonly diskFull?: true;
  /** The sender asks to join the receiver's cluster. */
  readonly joins?: JoinOptions;
  /** In a non-leader's reply to a joining node: the address of the leader, or of a voter that may become leader. */
  readonly leaderAt?: string;
  /** In a reply to a member that may have lost its leader by moving: the leader and its stored address. */
  readonly storedLeader?: { readonly id: NodeId; readonly address: string };
  /** In a reply to a node without a cluster: the responder's cluster has no voter slot for that node. */
  readonly noPlace?: true;
}

/** Diagnostics that a leader sends to a follower (health/peers/diagnosis.ts). */
export interface LeaderNotes {
  /** Why writes cannot commit. */
  readonly writeProblem?: string;
  /** How the leader's other RPCs to the receiver's address fail, such as "answers with status 413". */
  readonly callProblem?: string;
}

/** A piece of an RPC that is too large for a proxy (rpc-parts.ts). */
export interface RpcPart {
  /** The RPC id, which is unique for the sender. */
  readonly call: string;
  /** The position of `data` in the RPC's body, and the size of that body, in bytes. */
  readonly offset: number;
  readonly total: number;
  /** The part's bytes, in base64. */
  readonly data: string;
}

export interface ExchangeRequest extends Introduction, LeaderNotes {
  /** The receiver's address, as the sender dialled it. */
  readonly to: string;
  /** The store id that the sender expects the receiver to have, if the sender knows it. */
  readonly toStoreId?: string;
  /**
   * Asks the receiver whether this incarnation id belongs to a start from its own data directory. The sender has got an RPC
   * with that incarnation id in the receiver's name, and checks that it did not come from a clone.
   */
  readonly asksFor?: string;
  /** The sender only asks which cluster the receiver is in (auto-join.ts). */
  readonly surveys?: true;
  /** Between Durable Objects: how deep this RPC is nested. */
  readonly depth?: number;
  readonly part?: RpcPart;
  /** Enlarges a probe (health/peers/leader-probes.ts). Every release ignores it. */
  readonly padding?: string;
  readonly messages: readonly NodeMessage[];
}

/** A move of another member that the responder has seen. The member may never have responded at the new address. */
export interface Sighting {
  readonly id: NodeId;
  readonly storeId: string;
  /** The base URL that the member announces. */
  readonly address: string;
  /** The member's latest incarnation, if the responder has heard from it since starting. */
  readonly run?: string | undefined;
}

export interface ExchangeResponse extends Introduction {
  /** Only in a reply to a moved member's discovery request or RequestVote. */
  readonly sightings?: readonly Sighting[];
  /** The incarnation in `asksFor` did not start from this directory, so it runs from a copy. */
  readonly denied?: true;
  /** The responder's leader, if the responder cannot call it but can call another voter. */
  readonly cannotCall?: NodeId;
  readonly messages: readonly NodeMessage[];
}

/** The header of an exchange: everything except its messages. */
export type ExchangeHead = RequestHead | ResponseHead;

export type RequestHead = Omit<ExchangeRequest, "messages">;

export type ResponseHead = Omit<ExchangeResponse, "messages">;

export interface ExchangeReply {
  readonly status: number;
  /** The response body, in the request's encoding: JSON or the packed binary format. */
  readonly body: ExchangeBody;
  /** The node that sent the RPC, if it is a member. The host uses this id to learn which peer a connection belongs to. */
  readonly peer: NodeId | null;
}
