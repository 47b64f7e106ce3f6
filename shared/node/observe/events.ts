import type { ErrorCode } from "../../error-codes.ts";
import type { CampaignCause, LogIndex, NodeId, RaftTrace, Term } from "../../raft/types.ts";

/**
 * The typed events of one node. Log lines are made from these, and so can be traces, metrics and diagrams. The core
 * reports indexes and ranges. The events here add what only the node knows: commands and peers.
 */
export type NodeTrace =
  /** The node answers; `port` is null where it has none of its own, `clientPort` given where clients have another. */
  | { readonly type: "started"; readonly port: number | null; readonly clientPort?: number }
  /**
   * Comes after `started` if the data directory has an earlier state. `entries` counts clients' commands, as /status does.
   * A Durable Object does not report it, because it starts again after every eviction.
   */
  | {
      readonly type: "resumed";
      readonly directory: string;
      readonly term: Term;
      readonly entries: number;
      /** How to start afresh, where that is safe advice. */
      readonly advice?: string;
    }
  | { readonly type: "stopping" }
  | { readonly type: "stopped" }
  /**
   * A client's command entered this node's log. `cmd` may be a getter that makes the text when it is read: most
   * commands are never shown.
   */
  | {
      readonly type: "entry-appended";
      readonly leader: boolean;
      readonly term: Term;
      readonly ordinal: number;
      readonly cmd: string;
    }
  /** A client's command is known to be committed. `ordinal` is what users see as its index. */
  | {
      readonly type: "entry-committed";
      readonly leader: boolean;
      readonly ordinal: number;
      readonly index: LogIndex;
    }
  /** A client's command was applied. `cmd` as above. */
  | { readonly type: "entry-applied"; readonly ordinal: number; readonly cmd: string }
  /** A user has cut the links between this node and the others, or has restored them. */
  | { readonly type: "links"; readonly isCutOff: boolean }
  /** The node is joining a cluster, and lacks `lag` entries; null: the number is unknown. */
  | { readonly type: "joining"; readonly lag: number | null }
  | { readonly type: "joined"; readonly role: "voter" | "learner" }
  /** The leader no longer has the entries after `after` that this node needs, and gives it a snapshot. */
  | { readonly type: "snapshot-begun"; readonly from: NodeId; readonly after: LogIndex }
  /** This node has ended the copy that a follower was reading, or could not begin it. */
  | { readonly type: "snapshot-not-sent"; readonly to: NodeId; readonly problem: string }
  /** The node fetches the snapshot again. `problem` follows "the snapshot cannot be used:". */
  | { readonly type: "snapshot-failed"; readonly problem: string }
  /** The node has replaced its data by the snapshot, which ends with the entry `index`. */
  | { readonly type: "snapshot-taken"; readonly index: LogIndex }
  /** Something about the node's own recording, for people: it stopped, or goes on. */
  | { readonly type: "recording"; readonly message: string }
  /** Something about the host, for people: a file of tokens or a certificate was read again. */
  | { readonly type: "notice"; readonly message: string; readonly isAboutProgram?: true }
  /** A function of an object's program has thrown. `what` names it, and `error` has the stack. */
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
  /** The program cannot apply what is committed, because it is older than that of other members: it serves no client. */
  | { readonly type: "program-too-old"; readonly problem: string }
  /** For some seconds every call to a peer has failed. `peer` is null where its id is not known. */
  | {
      readonly type: "peer-unreached";
      readonly peer: NodeId | null;
      readonly address: string;
      /** What the address does, to follow it in a sentence: "refuses connections". */
      readonly problem: string;
    }
  /** The first answer after that. */
  | { readonly type: "peer-reached"; readonly peer: NodeId | null; readonly address: string }
  /** Comes right before the `candidate` of a candidacy that no time-out caused. */
  | {
      readonly type: "candidacy-cause";
      readonly cause: Exclude<CampaignCause, "timeout">;
      /** Who led until then; null where it is not known. */
      readonly leader: NodeId | null;
    }
  /** This node has found no leader for some seconds. `peers`: the nodes that it waits for. */
  | { readonly type: "no-majority"; readonly peers: readonly AwaitedPeer[] }
  /**
   * This node refuses a peer, or is refused by it: another cluster, a list of another length, a wiped directory. Or it
   * refuses a web page (code `cross-site`), whose origin is `address`. `peer` or `address` is null where it is not
   * known. Reported as often as it happens: the log leaves repetitions out.
   */
  | {
      readonly type: "refused";
      readonly peer: NodeId | null;
      readonly address: string | null;
      readonly code: ErrorCode;
      /** One line, complete without the rest. */
      readonly message: string;
    };

/** A peer that a node without a leader waits for. */
export interface AwaitedPeer {
  readonly id: NodeId | null;
  readonly address: string;
  /** What came of the calls, to follow the address in a sentence: "refuses connections". */
  readonly problem: string;
}

export type NodeEvent = {
  /** When, in the host's clock (`Clock.now`). */
  readonly now: number;
  readonly trace: RaftTrace | NodeTrace;
};

/** What happens to a client's command at one node. */
export type EntryStep = "appended" | "committed" | "applied";

/**
 * Called before commands are reported one by one: `count` of them, up to `ordinal`. A sink that only counts them
 * returns true, and no events are created. That matters at a hundred thousand commands a second.
 */
export type EntryCounter = (
  step: EntryStep,
  count: number,
  ordinal: number,
  leader: boolean,
  now: number,
) => boolean;

/** Receives a node's events. It is called synchronously, so it must be fast and must not throw. */
export type NodeEventSink = (event: NodeEvent) => void;
