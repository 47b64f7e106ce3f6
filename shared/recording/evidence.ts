import type { Where } from "./findings.ts";
import { Findings } from "./findings.ts";
import { RecordedClusters } from "./recorded-clusters.ts";
import { RecordedVotes } from "./recorded-elections.ts";

/**
 * The kinds of gaps in recordings:
 *
 * - `head`: the time before the first record;
 * - `tail`: the time after the last record;
 * - `away`: the time between an unclean stop and the next start;
 * - `dropped`: records that could not be written;
 * - `missing`: a node that has no recording;
 * - `untold`: everything after a corrupt or modified line.
 */
export type GapKind = "head" | "tail" | "away" | "dropped" | "missing" | "untold";

interface RawGap {
  readonly kind: GapKind;
  readonly message: string;
  /** The record next to the gap; null when there is none. */
  readonly record: Where | null;
}

/** The facts from all recordings, collected so that they can be checked against each other. */
export class Evidence {
  readonly findings = new Findings();
  readonly votes = new RecordedVotes(this.findings);
  readonly clusters = new RecordedClusters(this.findings);
  readonly gaps: RawGap[] = [];

  gap(kind: GapKind, message: string, record: Where | null): void {
    this.gaps.push({ kind, message, record });
  }
}
