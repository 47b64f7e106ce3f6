/**
 * The types of the consensus core: indexes, entries, configurations, messages, events, and the work that the core asks
 * for. Fields have the names of Figure 2 of the extended Raft paper (Ongaro and Ousterhout, 2014) where it has one.
 */

/** A Raft term, starting at 1. The term is 0 before the first election. `flavor` keeps a term from being passed as an index. */
export type Term = number & { readonly flavor?: "term" };
/** A position in the replicated log, starting at 1. Index 0 is the position before the first entry. */
export type LogIndex = number & { readonly flavor?: "index" };
/** A member's name: `[A-Za-z0-9_-]{1,32}`. */
export type NodeId = string;

/** A voter that the cluster has identified. Only the data directory with this `storeId` may use the name `id`. */
export interface Member {
  readonly id: NodeId;
  readonly storeId: string;
  /** The base URL at which the leader that wrote this entry reaches the member. */
  readonly address: string;
  /** The id of the voter that this node replaces. Removing that voter is the next membership change. */
  readonly replaces?: NodeId;
}

/** A node that receives the log but cannot vote yet (member-changes.ts). */
export interface Learner extends Member {
  /** Set if the learner is never to be promoted. */
  readonly stays?: true;
}

/**
 * An unclaimed voter slot: an address in the peer list whose node has not been identified yet. It never votes, but counts
 * toward the quorum size until the first entry is committed.
 */
export interface OpenSlot {
  readonly id: null;
  readonly address: string;
}

export type Slot = Member | OpenSlot;

/**
 * The set of voters. It takes effect as soon as its entry is appended (thesis 4.1), and is reverted if that entry is
 * truncated.
 */
export interface Configuration {
  readonly clusterId: string;
  readonly slots: readonly Slot[];
  /** The cluster version, which all members support (cluster-version.ts). Default: 1. */
  readonly level?: number;
  /** The version of the state machine that all members run. Default: 1. */
  readonly stateMachineVersion?: number;
  readonly learners?: readonly Learner[];
  /** Removed nodes. Their data directories must never rejoin. From cluster version 5 on, their ids may be reused. */
  readonly removed?: readonly Pick<Member, "id" | "storeId">[];
}

export type EntryKind = "noop" | "configuration" | "command";

/** A log entry as the `Raft` class sees it. `Raft` passes `data` on to `Work.persist` unchanged, and does not keep it. */
export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  /** The entry's size in bytes, for flow control and size limits. */
  readonly size: number;
  /** Present exactly when `kind` is `configuration`. */
  readonly configuration?: Configuration;
  readonly data?: unknown;
}

/** Consecutive entries of one term. A run ends where the next one begins, or at the end of the log. */
export interface TermRun {
  readonly term: Term;
  readonly first: LogIndex;
}

/** An inclusive range of log entries. It is empty if `last < first`. */
export interface EntryRange {
  readonly first: LogIndex;
  readonly last: LogIndex;
}

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

/**
 * A vote request (paper 5.2). A pre-vote (thesis 9.6) carries the term that an election would have, and does not change the
 * voter's state.
 */
export interface RequestVote extends Envelope {
  readonly type: "RequestVote";
  readonly candidateId: NodeId;
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
  readonly preVote: boolean;
  /**
   * True if the leader requested this election (thesis 3.10). Voters then consider the request even though their leader is
   * alive.
   */
  readonly leadershipTransfer: boolean;
  /** The candidate has low election priority (priority.ts). */
  readonly lowPriority?: true;
}

export interface RequestVoteResponse extends Envelope {
  readonly type: "RequestVoteResponse";
  readonly voteGranted: boolean;
  readonly preVote: boolean;
  /**
   * The term for which the vote was requested, so that the candidate can match the response to its campaign. It can differ
   * from `term`, the voter's own, because a pre-vote does not raise the voter's term.
   */
  readonly requestTerm: Term;
}

interface AppendEntriesHeader extends Envelope {
  readonly type: "AppendEntries";
  readonly leaderId: NodeId;
  readonly prevLogIndex: LogIndex;
  readonly prevLogTerm: Term;
  /**
   * The leader's commit index, capped at the last index that the follower is guaranteed to have once it accepts this
   * message.
   */
  readonly leaderCommit: LogIndex;
  /** The leader's heartbeat interval. Followers derive their election timeout from it. */
  readonly heartbeatMs: number;
  /**
   * The cluster id in the first entry of the leader's log. A follower uses it to detect that its own log comes from a
   * competing bootstrap. A real leader always sets it.
   */
  readonly logClusterId?: string;
  /**
   * The leader's heartbeat round number. The response echoes it, so the leader can tell which responses were sent after a
   * read arrived.
   */
  readonly round: number;
  /** The leader asks the follower to quiesce (quiescence.ts). Set only in messages without entries. */
  readonly quiesce?: true;
  /**
   * The leader no longer has the entries that the follower needs next, and offers a snapshot. Set only in messages without
   * entries.
   */
  readonly snapshot?: true;
}

/** AppendEntries (paper 5.3) as a follower receives it, with the entries. */
export interface AppendEntries extends AppendEntriesHeader {
  readonly entries: readonly Entry[];
  /**
   * The leader's commit index one election timeout ago. A follower's health check counts it as caught up once it has applied
   * this index. The node loop sets and reads the field, and `Raft` ignores it.
   */
  readonly pastCommit?: LogIndex;
  /**
   * The index of an uncommitted entry that the follower must treat as a conflict. Its term equals the leader's, but its
   * content differs, as can happen after storage was rolled back. `Raft` compares only terms, so the receiver's node loop
   * sets this field.
   */
  readonly differsAt?: LogIndex;
}

/**
 * AppendEntries as the `Raft` class emits it, with an index range. The node's loop immediately replaces the range with the
 * entries.
 */
export interface AppendEntriesRange extends AppendEntriesHeader {
  readonly range: EntryRange;
  /**
   * True if `Raft` does not know the sizes of these entries. The node's loop may then send a shorter, non-empty prefix of
   * the range.
   */
  readonly upTo: boolean;
  /** The byte limit for the entries that are sent if `upTo` is set. The first entry is sent even if it exceeds the limit. */
  readonly maxBytes: number;
}

export interface AppendEntriesResponse extends Envelope {
  readonly type: "AppendEntriesResponse";
  readonly success: boolean;
  /** On success, the index up to which the follower's log is durable and matches the leader's. */
  readonly matchIndex: LogIndex;
  /** On rejection, the last index where the logs may agree, and the follower's term at that index (0 before its first entry). */
  readonly conflictIndex: LogIndex;
  readonly conflictTerm: Term;
  /** The request's `prevLogIndex`, which lets the leader detect stale rejections. */
  readonly prevLogIndex: LogIndex;
  readonly round: number;
  /** The follower has quiesced at the leader's request. */
  readonly quiet?: true;
  /** The follower has low election priority (priority.ts). */
  readonly lowPriority?: true;
}

/** Tells the receiver to start an election immediately (thesis 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: "TimeoutNow";
}

/** A follower's request for a read index (thesis 6.4). The sender does not reuse a `readId` until it restarts. */
export interface ReadIndexRequest extends Envelope {
  readonly type: "ReadIndex";
  readonly readId: number;
}

export interface ReadIndexResponse extends Envelope {
  readonly type: "ReadIndexResponse";
  readonly readId: number;
  /** The read index, or null if the responder is not the leader. The follower then asks another node. */
  readonly readIndex: LogIndex | null;
}

export type Message =
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse;

/** A message as the `Raft` class emits it: AppendEntries has an index range instead of entries. */
export type OutgoingMessage = Exclude<Message, AppendEntries> | AppendEntriesRange;

export interface Proposal {
  readonly size: number;
  readonly data?: unknown;
}

/** The input of `Raft.step`. */
export type RaftEvent =
  | { readonly type: "message"; readonly message: Message }
  /** `Work.deadline` has been reached. Early or repeated events of this type do nothing. */
  | { readonly type: "deadline" }
  /** Proposes entries. `awaitedBy` is the follower whose client waits for them. */
  | { readonly type: "propose"; readonly proposals: readonly Proposal[]; readonly awaitedBy?: NodeId }
  /** Appends an empty entry. It can be rejected for the same reasons as a proposal. */
  | { readonly type: "noop" }
  /** Requests a read index. The result appears in `Work.reads` under the same id, which must not be 0. */
  | { readonly type: "read"; readonly readId: number }
  /** Wakes a quiesced node, because a client needs the cluster. Proposals and reads wake the node without this event. */
  | { readonly type: "wake" }
  /** The `Work.persist` with this number, and all before it, are durable. */
  | { readonly type: "persisted"; readonly number: number }
  /** Transfers leadership to `to`, or to the best voter (transfer.ts). */
  | {
      readonly type: "transfer";
      readonly to?: NodeId;
      /**
       * Entries do not reach a majority, or a majority cannot call the leader. The leader chooses the target, and does not
       * wait for it to catch up.
       *
       * @internal
       */
      readonly cannotReplicate?: true;
    }
  /** Switches this node's temporary low election priority on or off. */
  | { readonly type: "demote"; readonly isDemoted: boolean }
  /** Assigns an unclaimed voter slot to a node from the peer list that has now been identified. Leader only. */
  | { readonly type: "claim"; readonly member: Member }
  /** Adds a learner. Leader only. */
  | { readonly type: "join"; readonly learner: Learner }
  /** Removes a voter or a learner. Leader only. */
  | { readonly type: "remove"; readonly id: NodeId }
  /** Stores the address at which a voter or a learner has responded. Leader only. */
  | { readonly type: "address"; readonly id: NodeId; readonly address: string }
  /**
   * Raises the cluster version if enough members support it. `knownBy` lists those members, including this node. Leader
   * only.
   */
  | { readonly type: "level"; readonly level: number; readonly knownBy: readonly NodeId[] }
  /** A client needs a higher version. Wakes a quiesced leader, so that it can raise the version. */
  | { readonly type: "level-needed" }
  /** Postpones quiescing: of the whole cluster on a leader, or of this node if it has no leader. */
  | { readonly type: "stay-awake" }
  /** Raises the cluster's state machine version if enough members support it. `knownBy` lists those members. Leader only. */
  | { readonly type: "state-machine-version"; readonly version: number; readonly knownBy: readonly NodeId[] }
  /** The storage is about to remove entries up to `index`, all of them applied. */
  | { readonly type: "shortened"; readonly index: LogIndex }
  /** The voters that this node has found while its log has no configuration. If null, the node does not campaign. */
  | { readonly type: "discovered"; readonly configuration: Configuration | null }
  /** This node may no longer bootstrap a cluster. It abandons its campaign and discards the votes it has received. */
  | { readonly type: "withdraw" }
  /** The connection with the current leader closed, and a new one was refused. */
  | { readonly type: "peer-lost"; readonly peer: NodeId }
  /** An RPC to this peer failed, so its messages may not have arrived. */
  | { readonly type: "unreachable"; readonly peer: NodeId }
  /** An RPC with entries to this peer is in flight, so the entries are not considered lost yet. */
  | { readonly type: "sending"; readonly peer: NodeId }
  /**
   * This node's heartbeats may be `ms` apart, because its process is short of CPU time. A leader announces that as its interval,
   * which lengthens the election timeout of all members. 0 ends it.
   */
  | { readonly type: "slowed"; readonly ms: number }
  /** A write has been pending for longer than the minimum election timeout. */
  | { readonly type: "storage-stalled" };

/** Why a proposal is rejected. `founding` means that the cluster's first entry is not committed yet. */
export type ProposeRefusal = "not-leader" | "founding" | "transferring" | "overloaded" | "stalled";

/**
 * Why a node is not added or removed. `busy`: another change or a leadership transfer is in progress; the request may be
 * retried. `older-members`: a member runs a release that does not support membership changes.
 */
export type ChangeRefusal = "not-leader" | "busy" | "older-members" | "last-voter" | "no-majority";

/** The result of `Raft.step`. It is meaningful only for proposals and membership changes, including `claim`. */
export type StepResult =
  | { readonly accepted: true; readonly first: LogIndex; readonly term: Term }
  | { readonly accepted: false; readonly reason: ProposeRefusal | ChangeRefusal };

export interface HardState {
  readonly term: Term;
  readonly votedFor: NodeId | null;
}

/** Data that the host must write to disk, in `number` order. */
export interface Persist {
  readonly number: number;
  /** Present if the term or vote has changed. */
  readonly hardState?: HardState;
  /**
   * The term's leader. Set once per term, and only if all members are Durable Objects (hibernation.ts). It must be written
   * atomically with the entries.
   */
  readonly leader?: NodeId;
  /** Consecutive entries to write. They replace all log entries from the first one's index on. */
  readonly entries: readonly Entry[];
}

/**
 * Why an election began. `wake`: a quiesced node woke and found no leader. `founding`: all nodes in the peer list have
 * responded, and none has a cluster.
 */
export type CampaignCause = "timeout" | "peer-lost" | "wake" | "founding" | "transfer";
export type StepDownCause = "higher-term" | "no-quorum" | "storage-stalled" | "removed";

/** An event that a Raft instance reports. Log lines, metrics and recordings are derived from these events. */
export type RaftTrace =
  | { readonly type: "pre-candidate"; readonly term: Term; readonly cause: CampaignCause }
  | { readonly type: "candidate"; readonly term: Term; readonly cause: CampaignCause }
  | { readonly type: "vote-received"; readonly term: Term; readonly from: NodeId; readonly preVote: boolean }
  | { readonly type: "vote-granted"; readonly term: Term; readonly to: NodeId; readonly preVote: boolean }
  | {
      readonly type: "vote-refused";
      readonly term: Term;
      readonly to: NodeId;
      readonly preVote: boolean;
      readonly reason:
        | "voted"
        | "log-behind"
        | "leader-alive"
        | "old-term"
        | "unknown-candidate"
        | "rival"
        | "stalled";
    }
  | { readonly type: "leader"; readonly term: Term }
  | { readonly type: "follows"; readonly term: Term; readonly leader: NodeId }
  | { readonly type: "term"; readonly term: Term }
  | { readonly type: "stepped-down"; readonly term: Term; readonly cause: StepDownCause }
  | {
      readonly type: "appended";
      readonly first: LogIndex;
      readonly last: LogIndex;
      readonly term: Term;
      readonly leader: boolean;
    }
  | { readonly type: "truncated"; readonly from: LogIndex; readonly last: LogIndex }
  | { readonly type: "committed"; readonly index: LogIndex; readonly previous: LogIndex }
  | { readonly type: "configuration"; readonly index: LogIndex; readonly configuration: Configuration }
  /**
   * A follower rejected the entry at `index`, which it had acknowledged before. The follower does not count toward a quorum
   * until it has the entry again.
   */
  | { readonly type: "follower-lost-entries"; readonly peer: NodeId; readonly index: LogIndex }
  /** A leader's log differs from this node's committed entries. This node ignores its messages. */
  | { readonly type: "committed-contradicted"; readonly leader: NodeId; readonly term: Term }
  | { readonly type: "transfer-started"; readonly to: NodeId }
  | { readonly type: "transfer-aborted"; readonly to: NodeId }
  | { readonly type: "peer-lost"; readonly peer: NodeId }
  | { readonly type: "late-wake"; readonly lateMs: number }
  | { readonly type: "quiet"; readonly term: Term; readonly leader: NodeId }
  /** This node has found no leader, and stays quiesced until a request wakes it. */
  | { readonly type: "gave-up"; readonly term: Term }
  | { readonly type: "awake"; readonly term: Term };

export interface ReadOutcome {
  readonly readId: number;
  /** The read index, or null if there is no leader or it lost leadership before a majority confirmed the read. */
  readonly readIndex: LogIndex | null;
}

/** Everything that the host must do as a result of the events since the last call of `takeWork`. */
export interface Work {
  /** Messages that may be sent immediately, in parallel with the write. */
  readonly send: readonly OutgoingMessage[];
  readonly persist: Persist | null;
  /** Messages that may be sent only when every `persist` so far, this one included, is durable. */
  readonly sendAfter: readonly OutgoingMessage[];
  /** The newly committed entries, to be applied in order, or null if there are none. */
  readonly commit: EntryRange | null;
  /** Reads that may be served once the state machine has applied their index. */
  readonly reads: readonly ReadOutcome[];
  readonly trace: readonly RaftTrace[];
  /** When the host must pass a `deadline` event to `Raft.step`, on the same clock as that method's `now`. */
  readonly deadline: number;
}

/** A node's role, as named in the Raft paper. A pre-candidate is still a follower. */
export type RoleName = "Follower" | "Candidate" | "Leader";

/** The state of a Raft instance at one point in time, for /status and metrics. */
export interface RaftView {
  readonly role: RoleName;
  readonly term: Term;
  readonly leader: NodeId | null;
  /**
   * True if this node is quiesced: it has no deadline until something wakes it. `leader` is then the leader at the time of
   * quiescing.
   */
  readonly quiet: boolean;
  readonly lastIndex: LogIndex;
  readonly durableIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly configuration: Configuration | null;
  readonly configurationIndex: LogIndex;
  /** A leader whose log differs from this node's committed entries, or null if there is none. */
  readonly contradictedBy: NodeId | null;
  /** The leader's view of each other member. Empty on other nodes. */
  readonly peers: readonly {
    readonly id: NodeId;
    readonly matchIndex: LogIndex;
    readonly nextIndex: LogIndex;
    readonly state: "probe" | "replicate";
    /** Milliseconds since the last response, or null if there has been none in this term. */
    readonly contactMs: number | null;
    /** The follower has rejected entries that it had acknowledged. It does not count toward a quorum until it has them again. */
    readonly lostEntries: boolean;
  }[];
}
