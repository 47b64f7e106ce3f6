import type { LabCluster } from "./cluster.ts";
import { IDS } from "./harness/harness.ts";
import type { RuleName } from "./rules.ts";
import { LeftOut } from "./rules.ts";
import type { ScenarioName } from "./scenario-list.ts";

/** A scenario yields this once its question is answered. A later fault that is not its subject cannot change the result. */
export const DECIDED: unique symbol = Symbol("decided");

export type ScenarioRun = AsyncGenerator<string | typeof DECIDED, void>;

export interface Scenario {
  readonly name: ScenarioName;
  /** The question that it answers. */
  readonly question: string;
  /** The question for a program to which the lab can send no write. */
  readonly withoutWrites?: string;
  /** The faults that fail it although an earlier scenario has shown them. */
  readonly about: readonly RuleName[];
  /** The rule that only this scenario checks. */
  readonly owns?: RuleName;
  /** What the harness must be able to do. */
  readonly needs?: "openOnly" | "steering";
  /** Why it is left out, if that is known before it needs a cluster. */
  obstacle?(cluster: LabCluster, program: Program): string | false;
  /** Gives what happened and why, in sentences, as it goes on. Throws a Violation or LeftOut. */
  run(cluster: LabCluster, program: Program): ScenarioRun;
}

export interface Program {
  /** Raft Lite's own nodes, which also know GET and `?timeout`. */
  readonly isOwn: boolean;
  /** The program need not keep anything across a restart. */
  readonly isInMemory: boolean;
}

export function othersThan(id: string): readonly [string, string] {
  return IDS.filter((other) => other !== id) as [string, string];
}

/** The followers of a leader, first the one that has last stood for election: the other may have a much longer timeout. */
export function followersOf(
  { observer: { journal } }: LabCluster,
  leader: string,
): readonly [string, string] {
  const [one, other] = othersThan(leader);
  const last = journal.phases.findLast(
    ({ id, state }) => id !== leader && (state === "Candidate" || state === "Leader"),
  );
  return last?.id === other ? [other, one] : [one, other];
}

/** Long enough for a node to notice that it hears no leader. The measured election shows only the shorter of two timeouts. */
export function timeoutMs(cluster: LabCluster): number {
  return Math.max(1200, 3 * cluster.findings.electionMs);
}

/** How long a scenario waits for the call that decides it. As long as for a first election. */
export function decisionMs({ observer }: LabCluster): number {
  return 2 * observer.waitTimeoutMs;
}

/** Whether a node that stands for election sends a request that the lab can read, and raises its term for it. */
export function readsVotes({ observer: { traffic } }: LabCluster): boolean {
  return traffic.votes.length > 0 && traffic.ofType("pre-vote").length === 0;
}

/** A scenario cannot hold by writes that the lab has not seen at the nodes. */
export function requireSeenWrites({ writes, findings }: LabCluster): void {
  if (writes.length > 0 && !findings.hasJudgedWrite)
    throw new LeftOut("the lab sees neither in /status nor in the calls which nodes have a write");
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
