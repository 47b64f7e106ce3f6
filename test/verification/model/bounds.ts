import type { NodeId } from "../../../shared/raft/types.ts";
import type { MemberRequest, Opening } from "./local.ts";

/** The bounds of the search. Every state within them is visited, in every order of events. */
export interface Bounds {
  /** The initial state of A, B and C, and of D and E if they take part. */
  readonly openings: readonly [Opening, Opening, Opening, ...Opening[]];
  /**
   * The membership requests to leaders, in order. A removal is listed twice, because the first request only begins its roll
   * call.
   */
  readonly requests?: readonly MemberRequest[];
  /** The nodes that may campaign, for each candidacy in turn. Absent: all. */
  readonly candidates?: readonly (readonly NodeId[])[];
  /** Pairs of nodes between which every message is lost, such as "AB". */
  readonly cuts?: readonly string[];
  /** The maximum number of campaigns, over all nodes. */
  readonly campaigns: number;
  readonly proposals: number;
  readonly crashes: number;
  /** Messages that arrive a second time. */
  readonly duplicates: number;
  readonly heartbeats: number;
  /** Leadership transfers. */
  readonly transfers: number;
  /** Whether pre-votes are exchanged as messages. Otherwise they are always granted. */
  readonly preVotes: boolean;
  /** Messages in flight from one node to another. Beyond that, the message with the lowest term is lost. */
  readonly linkCapacity: number;
  /** Set if the cluster hibernates (shared/raft/hibernation.ts). */
  readonly hibernation?: Hibernation;
  /** Stop after this many states, incomplete. */
  readonly maxStates?: number;
}

export interface Hibernation {
  /** The nodes that may crash. Each starts quiesced or awake, and with an old or a new commit index. */
  readonly restarts: readonly NodeId[];
  /**
   * Whether the old instance keeps running after a crash. Its timers fire and responses reach it, but reads and requests do
   * not.
   */
  readonly runsOn: boolean;
  /** The nodes that a client may read at, for each read in turn. */
  readonly readers: readonly (readonly NodeId[])[];
}
