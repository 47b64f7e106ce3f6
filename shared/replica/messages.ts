import type { LogIndex, Message, NodeId, RoleName, Term } from "../raft/types.ts";
import type { IdempotencyKey, Payload } from "../storage/entry.ts";

/**
 * The one-way messages between nodes. Released field names are fixed, so `call` has two meanings: in a message it is the RPC
 * id that the response repeats, and in a `ForwardedCommand` it is the client's idempotency key.
 */

type Addressed = Pick<Message, "from" | "to">;

/**
 * A command that is forwarded to the leader. Unless it has an idempotency key, duplicates are recognized by its `sequence`,
 * together with the sender and boot number of the enclosing `Forward` message.
 */
export interface ForwardedCommand extends Pick<Payload, "schema" | "bytes"> {
  /** Numbers the commands of one boot of the sender. A retry keeps its number. */
  readonly sequence: number;
  /** The sender's lowest pending sequence number. It never resends a lower one, so deduplication may forget those. */
  readonly floor: number;
  /** The client's idempotency key, if the command has one. It becomes the entry's origin. */
  readonly call?: IdempotencyKey;
}

export interface Forward extends Addressed {
  readonly type: "Forward";
  /** The sender's boot number, as in the origins of its commands. */
  readonly boot: number;
  /**
   * The RPC id, which increases with each `Forward` message until the sender restarts. The receiver ignores ids up to the
   * highest one that it has handled.
   */
  readonly call: number;
  /**
   * The incarnation of the receiver that may handle this Forward. Any other incarnation ignores it (open-rpcs.ts). Absent if
   * the sender does not know the incarnation.
   */
  readonly toRun?: string;
  readonly commands: readonly ForwardedCommand[];
}

/** The result of one forwarded command: appended to the leader's log, already applied, or definitely rejected. */
export type ForwardResult =
  | { readonly sequence: number; readonly outcome: "appended"; readonly index: number; readonly term: number }
  | { readonly sequence: number; readonly outcome: "applied" }
  | { readonly sequence: number; readonly outcome: "refused"; readonly reason: string };

export interface ForwardResponse extends Addressed {
  readonly type: "ForwardResponse";
  /** `boot` and `call` repeat those of the `Forward` message. */
  readonly boot: number;
  readonly call: number;
  /** The id of the receiver's incarnation that handled the `Forward` message. */
  readonly run?: string;
  readonly results: readonly ForwardResult[];
}

/** Requests a part of the leader's snapshot. Sent by a node that needs entries which the leader has compacted (snapshots/). */
export interface SnapshotRequest extends Addressed {
  readonly type: "SnapshotRequest";
  /** The number that the leader gave the snapshot, or 0 to request a new snapshot. */
  readonly snapshot: number;
  /** The first byte that is asked for, and how many at most. */
  readonly offset: number;
  readonly maxBytes: number;
  /** For a new snapshot: the requester already has the entries up to this index, from an earlier snapshot. */
  readonly after: LogIndex;
}

export interface SnapshotPart extends Addressed {
  readonly type: "SnapshotPart";
  /** The snapshot's number, or 0 if the requested snapshot does not exist and the follower must request a new one. */
  readonly snapshot: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

/** A member as the leader sees it. */
export interface MemberStatus {
  readonly id: NodeId;
  readonly role: "voter" | "learner";
  readonly state: RoleName;
  /** Base URL. */
  readonly address: string;
  /** How many entries the member is behind the leader, or null if not known yet. */
  readonly lag: number | null;
  /** Milliseconds since the member's last response, or null if it has not responded in this term. */
  readonly contactMs: number | null;
  /** The release that the member last reported, such as "0.4.0". Null if it has not been heard from or predates 0.4. */
  readonly version?: string | null;
}

/** Asks the leader to transfer leadership (`transferTerm`), to remove a member (`remove`), or else to list the members. */
export interface MembersRequest extends Addressed {
  readonly type: "MembersRequest";
  readonly call: number;
  readonly remove: NodeId | null;
  /** The store id of the member to remove. Absent until the leader has returned it in a response. */
  readonly storeId?: string;
  /** Asks the leader of this term to transfer leadership. */
  readonly transferTerm?: number;
  /** With `transferTerm`: the new leader. By default, the leader chooses. */
  readonly transferTo?: NodeId;
}

export interface MembersResponse extends Addressed {
  readonly type: "MembersResponse";
  readonly call: number;
  /** The list of members. Present once the request has been executed. */
  readonly members?: readonly MemberStatus[];
  /** The store id of the member to remove. The requester must repeat its request with this store id. */
  readonly storeId?: string;
  /**
   * Why the leader rejects the request, or null if it is complete or still pending. A rejection ends the request, except that
   * `member-unreachable` is retried for a while (membership/member-requests.ts).
   */
  readonly problem: string | null;
}

/** Asks the leader to restart timers (timers/leader-timers.ts), or to delete expired keys (store/expiry). */
export interface RenewRequest extends Addressed {
  readonly type: "RenewRequest";
  readonly call: number;
  readonly timers: readonly string[];
  /** Instead of timers: keys that a read has found expired. The leader deletes those that are due. */
  readonly expired?: readonly string[];
}

interface RenewResponse extends Addressed {
  readonly type: "RenewResponse";
  readonly call: number;
  /** The renewal succeeded for the timers that still exist after the entry at this index is applied. */
  readonly index: LogIndex;
}

/** The cluster version and state machine version that a command needs. A value that the cluster already has is omitted. */
export interface Requirement {
  readonly level?: number;
  readonly stateMachineVersion?: number;
}

/** Asks the leader to raise the cluster or state machine version for a waiting command. */
interface LevelRequest extends Addressed, Requirement {
  readonly type: "LevelRequest";
}

/** Distinguishes an entry from another entry with the same index and term (divergence-detector.ts). */
export interface Fingerprint {
  readonly index: LogIndex;
  readonly term: Term;
  /** The entry's timestamp. Absent for entries before the start of a compacted log. */
  readonly time?: number;
  /** The checksum of the entry's kind, origin and command. Absent up to the start of a compacted log. */
  readonly checksum?: number;
}

/** A Raft message with an optional fingerprint. */
export type Fingerprinted<Sent extends Message> = Sent & { readonly fingerprint?: Fingerprint | undefined };

/** Reports that sender and receiver have different entries at `index`, although Raft's consistency check passed. */
export interface LogsDiffer extends Addressed {
  readonly type: "LogsDiffer";
  readonly term: Term;
  readonly index: LogIndex;
  /** The fingerprint of the leader's entry. Sent only by a leader, and only if that entry is committed. */
  readonly fingerprint?: Fingerprint | undefined;
}

export type NodeMessage =
  | Message
  | LogsDiffer
  | Forward
  | ForwardResponse
  | SnapshotRequest
  | SnapshotPart
  | MembersRequest
  | MembersResponse
  | RenewRequest
  | RenewResponse
  | LevelRequest;
