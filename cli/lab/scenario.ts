import type { LabCluster } from "./cluster.ts";
import { IDS } from "./harness/harness.ts";

export interface Scenario {
  readonly title: string;
  /** The question that it answers. */
  readonly question: string;
  /** The question for a program to which the lab can send no write. */
  readonly withoutWrites?: string;
  /** Why it is left out, if that is known before it needs a cluster. */
  obstacle?(cluster: LabCluster, program: Program): string | false;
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

/** Long enough for a node to notice that it hears no leader. The measured election shows only the shorter of two timeouts. */
export function timeoutMs(cluster: LabCluster): number {
  return Math.max(1200, 3 * cluster.findings.electionMs);
}

/** Waits until a node has a term above `term`. false: it has not raised its term in that time. */
export async function passesTerm(
  { observer }: LabCluster,
  id: string,
  term: number | null,
  limitMs: number,
): Promise<boolean> {
  return (await observer.until(() => (observer.last.get(id)!.term ?? 0) > (term ?? 0), limitMs)) !== null;
}
