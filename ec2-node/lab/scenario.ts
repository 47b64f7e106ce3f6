import type { LabCluster } from "./cluster.ts";
import { IDS } from "./stage/stage.ts";

export interface Scenario {
  readonly title: string;
  /** The question that it answers. */
  readonly question: string;
  /** Gives what happened and why, in sentences, as it goes on. Throws a Violation or LeftOut. */
  run(cluster: LabCluster, program: Program): AsyncGenerator<string, void>;
}

export interface Program {
  /** Raft Lite's own nodes, which also know GET and `?timeout`. */
  readonly isOwn: boolean;
  /** It need not keep anything over a restart. */
  readonly isInMemory: boolean;
}

export function othersThan(id: string): readonly [string, string] {
  return IDS.filter((other) => other !== id) as [string, string];
}

/** Long enough for a node to notice that it hears no leader. */
export function timeoutMs(cluster: LabCluster): number {
  return Math.max(1200, 1.5 * cluster.electionMs);
}
