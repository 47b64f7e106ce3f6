import type { NodeId } from "../../raft/types.ts";
import type { NumberedEvent } from "./recent-events.ts";

/** The newest event that an observer has seen. */
export interface SeenEvents {
  readonly run: string;
  readonly number: number;
}

/** What a node reports to an observer beyond its status. */
export interface Observation {
  /** The id of this incarnation. */
  readonly run: string;
  /** Milliseconds since the epoch, by the node's clock. */
  readonly time: number;
  /** Since a follower last heard its leader, or a leader a majority; null: there is no leader. */
  readonly heardMs: number | null;
  /** The longest silence after which this node asks for votes. */
  readonly electionTimeoutMs: number;
  /** The other nodes whose votes this one has got in its newest candidacy. */
  readonly votes: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** A user has cut its links to the other nodes. */
  readonly isCutOff: boolean;
  /** From the beginning of a write until it is durable, of the newest writes; null before the first. */
  readonly syncMs: { readonly median: number; readonly longest: number } | null;
  readonly elections: number;
  readonly starts: number;
  /** Commands and reads of clients that wait here. */
  readonly waiting: number;
  readonly events: readonly NumberedEvent[];
}
