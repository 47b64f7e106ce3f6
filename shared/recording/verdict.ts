import type { LogIndex, NodeId, Term } from "../raft/types.ts";
import type { GapKind } from "./evidence.ts";
import type { Rule } from "./findings.ts";

/** The result of `raft-lite verify`, as plain data. */

/** A line of a recording, to be shown. */
interface RecordText {
  readonly path: string;
  /** The line number, from 1. */
  readonly line: number;
  readonly text: string;
}

export interface Finding {
  readonly rule: Rule;
  readonly message: string;
  /** The records that show the violation, from both nodes if two are involved. */
  readonly records: readonly RecordText[];
}

/** A part of the history that the recordings do not cover. A gap does not make the verification fail. */
export interface Gap {
  readonly kind: GapKind;
  readonly message: string;
  readonly path: string | null;
  readonly line: number | null;
}

export interface RecordingSummary {
  readonly node: NodeId;
  readonly store: string;
  readonly files: number;
  readonly records: number;
  /** The node's restart counter at the first and at the last start in the recording. */
  readonly firstBoot: number;
  readonly lastBoot: number;
  /** Time of the first and of the last record: milliseconds since the epoch, by the node's own clock. */
  readonly from: number;
  readonly to: number;
  readonly term: Term;
  readonly last: LogIndex;
  readonly commit: LogIndex;
  /** How often the node was a candidate. */
  readonly elections: number;
  /** How the node's last incarnation ended, or null if the recording does not show it. */
  readonly ended: "stopped" | "removed" | "failed" | null;
}

export interface ClusterSummary {
  readonly clusterId: string;
  /** The leader of each term, sorted by term. */
  readonly leaders: readonly { readonly term: Term; readonly node: NodeId }[];
  /** The highest commit index in the recordings. */
  readonly commit: LogIndex;
}

export interface Verdict {
  readonly accepted: boolean;
  readonly recordings: readonly RecordingSummary[];
  readonly clusters: readonly ClusterSummary[];
  readonly gaps: readonly Gap[];
  /** The first rule violations that were found. The list is capped, and `findingCount` has the total. */
  readonly findings: readonly Finding[];
  /** How many findings there are in all. */
  readonly findingCount: number;
}
