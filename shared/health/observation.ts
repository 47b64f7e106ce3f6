import type { NodeId } from "../raft/types.ts";
import type { NodeEvent } from "../replica/observe/events.ts";

/** The newest event that an observer has seen. */
export interface SeenEvents {
  readonly run: string;
  readonly number: number;
}

/** What a node reports to an observer beyond its status. */
export interface Observation {
  /** The id of this incarnation. */
  readonly run: string;
  /** Milliseconds since the epoch, according to the node's clock. */
  readonly time: number;
  /** The time since a follower last heard from its leader, or a leader from a majority; null if there is no leader. */
  readonly heardMs: number | null;
  /** This node's maximum election timeout. */
  readonly electionTimeoutMs: number;
  /** The other nodes that voted for this node in its latest election. */
  readonly votes: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Whether a user has cut this node's links to the other nodes. */
  readonly isCutOff: boolean;
  /** How long recent writes took to become durable; null before the first write. */
  readonly syncMs: { readonly median: number; readonly longest: number } | null;
  readonly elections: number;
  readonly starts: number;
  /** The number of client commands and reads that are pending on this node. */
  readonly waiting: number;
  readonly events: readonly NumberedEvent[];
}

/** An event as GET /v1/observe returns it. */
export type NumberedEvent = NodeEvent["trace"] & {
  /** The event's sequence number, starting at 1 in each incarnation. */
  readonly number: number;
  /** Milliseconds since the epoch, according to the node's clock. */
  readonly time: number;
  /** The event's log line. */
  readonly text: string;
};
