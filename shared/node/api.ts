import type { DiskStatus } from "../disk-notice.ts";
import type { LogIndex, NodeId, RoleName, Term } from "../raft/types.ts";
import type { LogEntry } from "../storage/entry.ts";
import type { Metric, MetricFamily } from "./observe/metrics.ts";
import type { Observation, SeenEvents } from "./observe/observation.ts";
import type { ExchangeBody } from "./ports.ts";
import type { MemberStatus } from "./wire/messages.ts";

export type { Metric, MetricFamily } from "./observe/metrics.ts";
export type { MemberStatus } from "./wire/messages.ts";

/**
 * What a running node offers to the HTTP routes, its host and an embedding program. All failures are RaftLiteErrors
 * whose code, status and details go to the client as they are.
 */

export interface RequestOptions {
  /** How long the caller waits, 1 to 60,000 ms. */
  readonly timeoutMs: number;
  /** false: answer `not-leader` (403, with `leader` and `leaderUrl`) instead of asking the leader on its behalf. */
  readonly forward: boolean;
}

export interface CommandOutcome<Result = unknown> {
  /** Raft index of the entry. */
  readonly index: LogIndex;
  /** Zero-based position among clients' commands: what /command shows as `index`. */
  readonly ordinal: number;
  readonly term: Term;
  readonly leader: NodeId;
  /** What the state machine returned. */
  readonly result: Result;
}

export interface ReadPoint {
  /** Ordinal of the newest command that a read at this point sees; -1 when there is none. */
  readonly ordinal: number;
  readonly term: Term;
  readonly leader: NodeId;
}

/**
 * Registers `wake` with the state machine, to be called at every change that the caller waits for, and returns what
 * takes it back. Neither may throw.
 */
export type Subscribe = (wake: () => void) => () => void;

export interface WaitOptions {
  /** How long to wait at most; any length. */
  readonly waitMs: number;
  /** Aborted when the client has gone. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Why a wait is over. `woken`: the state machine has changed. `leader-change`: this node knows of another leader or
 * term, or has lost the one it had. `stopping`: it answers what it can and stops. `aborted`: by the caller's signal.
 */
export type WaitEnd = "woken" | "timeout" | "leader-change" | "stopping" | "aborted";

/** One line of the log as /status shows it: clients' commands only. */
export interface LogLine {
  readonly term: Term;
  readonly cmd: string;
}

export interface PeerStatus {
  readonly id: NodeId | null;
  readonly address: string;
  /** null where only the leader knows. */
  readonly matchIndex: LogIndex | null;
  /** Entries behind the leader's last; null where only the leader knows. */
  readonly lag: number | null;
  readonly contactMs: number | null;
  /** What its address does while calls to it fail: "refuses connections". Absent while they do not, or none is made. */
  readonly problem?: string;
}

/**
 * One consistent snapshot. `term`, `state` and `leader` are those of the newest term that is durable here; the log
 * reaches as far as entries are durable or committed.
 */
export interface NodeStatus {
  readonly node: NodeId;
  readonly state: RoleName;
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly log: readonly LogLine[];
  /** Ordinal of the first line of `log`. */
  readonly logStart: number;
  /** Ordinal of the newest committed and known command; -1 when there is none. */
  readonly commitIndex: number;
  readonly raft: {
    readonly clusterId: string | null;
    readonly storeId: string;
    readonly address: string;
    readonly leaderAddress: string | null;
    readonly clusterSize: number;
    /**
     * What all members understand: it rises once no older release is left among them (docs/upgrading.md). A number at every
     * RaftNode; a NodeApi written against 6143ac1 has none.
     */
    // biome-ignore lint/suspicious/noExplicitAny: programs written against 6b8edf9 read it as a number, without a check.
    readonly level?: any;
    readonly lastIndex: LogIndex;
    readonly durableIndex: LogIndex;
    readonly commitIndex: LogIndex;
    readonly appliedIndex: LogIndex;
    /** The cluster is quiet until it is needed, as far as this node knows. */
    readonly quiet: boolean;
    /** This node has no vote. */
    readonly learner?: true;
    /** This node lacks entries that its leader had committed an election timeout ago. */
    readonly lacksEntries?: true;
    /** Why writes cannot commit although there is a leader, in one line; null when they can. Absent in earlier releases. */
    readonly writeProblem?: string | null;
    /** Room for this node's data. Absent where the host does not tell. */
    readonly disk?: DiskStatus;
    readonly peers: readonly PeerStatus[];
    /** Why this node does not take part, in one line (a refused peer list, another cluster); null when all is well. */
    readonly problem: string | null;
  };
}

/** The same with a log that is read as it is asked for: it may be very long. */
export interface StatusPicture extends Omit<NodeStatus, "log"> {
  readonly log: Iterable<LogLine>;
}

export type Health =
  /**
   * `quiet`: the cluster sends no heartbeats, because it has no work; the next request wakes it. `diskFull`: new values are
   * refused here. `warning`: calls between nodes are refused on their way, or the leader cannot commit.
   */
  | { readonly healthy: true; readonly quiet?: true; readonly diskFull?: true; readonly warning?: string }
  /** `reason` says what is missing, e.g. "no leader heard for 2.1 s". */
  | { readonly healthy: false; readonly reason: string };

export interface ExchangeReply {
  readonly status: number;
  /** JSON, or packed as the request was. */
  readonly body: ExchangeBody;
  /** The member that called, when it is one of ours: lets a host tie a connection to a peer. */
  readonly peer: NodeId | null;
}

/** The single-message routes, by the paper's names. */
export type SingleMessageType = "RequestVote" | "AppendEntries" | "TimeoutNow";

/** Clients' commands of which a node has not found out since its start whether they were committed. */
export interface Undecided extends Iterable<LogEntry> {
  /** The state machine has everything up to here: earlier commands are decided. */
  readonly appliedIndex: LogIndex;
}

/** A consistent copy of a node's data (snapshots/frames.ts), as it was when its last parts were read. */
export interface Backup {
  /** The next part; null: there is none. Throws `stopping` 503 when the node has ended. */
  next(): Uint8Array | null;
  /** To be called in any case, because the log cannot be shortened before. */
  end(): void;
}

export interface BackupOptions extends RequestOptions {
  /** Copies this node's data without asking the others, with entries that may not be committed. */
  readonly stale: boolean;
}

export interface NodeApi {
  readonly id: NodeId;
  /** Index of the cluster's first entry. Above 1 in a cluster that was made from a backup. Left out: 1. */
  readonly firstIndex?: LogIndex;
  /**
   * Commits and applies one command. Throws: `not-leader` 403 (only without forwarding), `no-leader` 503 and
   * `timeout` 503 with `outcome` none or unknown, `overloaded` 429, `stopping` 503, `command-too-large` 413,
   * `storage-full` 507 for all but deletions, `unknown-command` 400, `older-members` 409 for a command that not all members are
   * known to know, `program-too-old` 503 where this node's program cannot apply what is committed.
   */
  execute(schema: number, bytes: Uint8Array, options: RequestOptions): Promise<CommandOutcome>;
  /** Waits until the local state machine has everything that was committed anywhere before the call. */
  read(options: RequestOptions): Promise<ReadPoint>;
  /**
   * Has the leader start a timer of the state machine anew, without an entry in the log. Also a `read`: if the local state
   * machine has the timer afterwards, it runs for its whole length from this call on. Left out: the node has no timers.
   */
  renew?(timer: string, options: RequestOptions): Promise<void>;
  /** When a timer runs out unless it is renewed. null: only the leader knows. */
  timeLeftMs?(timer: string): number | null;
  /**
   * Milliseconds since the leader was heard; 0 at the leader, and in a quiet cluster. null: none is known. At a node that is
   * catching up: since it was last up to date, and 2^31-1 if it has not been since its start.
   */
  leaderContactMs?(): number | null;
  /**
   * Waits until the state machine has changed, or for one of the other ends. `subscribe` is called at once: a change
   * after what the caller has just read is not missed. However it ends, the local state machine is then at least where
   * it was at the call, and what it holds is committed (docs/internals/store.md, "Blocking reads"). Rejects with
   * `overloaded` 429, `stopping` 503 and `failed` 503.
   */
  wait(subscribe: Subscribe, options: WaitOptions): Promise<WaitEnd>;
  /**
   * For a read that does not ask the others: what it may lack although it was acknowledged. null when it lacks nothing
   * that is in this node's own log; the same object each time until then. Left out: never anything. Throws `not-a-member`
   * 503 at a node that is in no cluster and finds no place in one, and `no-data` 503 at one that has no data yet.
   */
  undecided?(): Undecided | null;
  /**
   * Begins a copy of everything that was committed before the call. Left out: the node gives none. Throws what `read` throws,
   * and `no-copy` 501 where the state machine offers none.
   */
  backup?(options: BackupOptions): Promise<Backup>;
  /**
   * Takes in one exchange of a peer (the body of POST /raft, already within its size limit). `from`: the IP address that
   * it came from, where the host knows it. Never throws.
   */
  exchange(body: ExchangeBody, from?: string): Promise<ExchangeReply>;
  /** The same for one message of the paper's routes. Never throws. */
  single(type: SingleMessageType, body: string): Promise<ExchangeReply>;
  /** `logLimit`: how many of the newest commands to show; Infinity for all. */
  status(logLimit: number): NodeStatus;
  /** Left out: `status` is all there is. Its log throws `log-changed` 503 when a leader replaces the end of it meanwhile. */
  picture?(logLimit: number): StatusPicture;
  /**
   * All members, as the leader sees them; with `remove` after that one was removed. Rejects with `unknown-member` 404,
   * `last-voter`, `no-majority` and `older-members` 409, and `no-leader` 503. Left out: the node does not tell.
   */
  members?(remove: NodeId | null, timeoutMs: number): Promise<readonly MemberStatus[]>;
  /** What the page shows beyond the status, with the events after `seen`. Wakes no quiet cluster. Left out: nothing. */
  observe?(seen: SeenEvents): Observation;
  health(): Health;
  metrics(): readonly Metric[];
  /** The metrics that have labels. Left out: none. */
  metricFamilies?(): readonly MetricFamily[];
  /** A request was answered with an error of this code. The node counts them, because it may have several handlers. */
  countRefusal?(code: string): void;
  /** Advertised URLs: the leader's (null when unknown), and every member's that has one, this node's included. */
  addresses(): { readonly leader: string | null; readonly peers: readonly string[] };
  /**
   * Every URL by which this node knows a member, itself included: from its list, and as members announce themselves. Wakes
   * no quiet cluster. Left out: none.
   */
  memberUrls?(): readonly string[];
}
