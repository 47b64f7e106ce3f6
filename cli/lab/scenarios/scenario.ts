import type { LabCluster } from "../cluster/cluster.ts";
import type { RuleName } from "../evidence/rules.ts";
import { LeftOut } from "../evidence/rules.ts";
import type { ScenarioName } from "../evidence/scenario-list.ts";
import type { Sample } from "../evidence/status.ts";
import { IDS } from "../harness/harness.ts";

/** A scenario yields this value once its question is answered. A later, unrelated failure cannot change the scenario's result. */
export const DECIDED: unique symbol = Symbol("decided");

export type ScenarioRun = AsyncGenerator<string | typeof DECIDED, void>;

export interface Scenario {
  readonly name: ScenarioName;
  /** The question that the scenario answers. */
  readonly question: string;
  /** Replaces `question` if the lab cannot send writes to the tested program. */
  readonly withoutWrites?: string;
  /** The rules whose violation fails this scenario, even if an earlier scenario has already reported it. */
  readonly about: readonly RuleName[];
  /**
   * The rule to which this scenario is dedicated. If an earlier scenario reveals a violation of it, the failure is reported
   * under this scenario.
   */
  readonly owns?: RuleName;
  /** What the harness must be able to do. */
  readonly needs?: "openOnly" | "steering";
  /** Returns why the scenario must be skipped, if that is known before it runs. */
  obstacle?(cluster: LabCluster, program: Program): string | false;
  /** Runs the scenario, and yields sentences for the report. Throws a LabViolation or LeftOut. */
  run(cluster: LabCluster, program: Program): ScenarioRun;
}

export interface Program {
  /** Whether the nodes run Raft Lite, which also supports the GET command and `?timeout`. */
  readonly isOwn: boolean;
  /** The program need not keep anything across a restart. */
  readonly isInMemory: boolean;
}

export function othersThan(id: string): readonly [string, string] {
  return IDS.filter((other) => other !== id) as [string, string];
}

/**
 * Returns the leader's two followers, with the one that campaigned most recently first. Scenarios use the first when they
 * need a candidate, because the other may have a much longer election timeout.
 */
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

/**
 * Returns a wait that is long enough for any node's election timeout to expire. It is a multiple of the measured election
 * time, which reflects only the node that timed out first.
 */
export function timeoutMs(cluster: LabCluster): number {
  return Math.max(1200, 3 * cluster.findings.electionMs);
}

/** How long a scenario waits for its decisive RPC: as long as for a first election. */
export function decisionMs({ observer }: LabCluster): number {
  return 2 * observer.waitTimeoutMs;
}

/** Whether the lab can parse the program's RequestVote RPCs, and the program uses no pre-vote. */
export function readsVotes({ observer: { traffic } }: LabCluster): boolean {
  return traffic.votes.length > 0 && traffic.ofType("pre-vote").length === 0;
}

/** Whether the lab can parse the program's AppendEntries, and whether they were refused. */
export function readsAppends({ observer: { traffic } }: LabCluster): boolean {
  return traffic.ofType("append").some(({ reply }) => reply?.isYes === true);
}

/** Returns the terms in which a node was seen to vote for itself since its last start. */
export function candidacies({ observer: { journal, traffic } }: LabCluster, id: string): number[] {
  const sinceMs = traffic.startedAt(id);
  const shown = journal.phases.filter(
    (one) => one.id === id && one.atMs >= sinceMs && (one.state === "Candidate" || one.state === "Leader"),
  );
  const sent = traffic.ofType("vote").filter(({ from, atMs }) => from === id && atMs >= sinceMs);
  return [...shown, ...sent.map(({ request }) => request)].flatMap(({ term }) => term ?? []);
}

/**
 * Skips the scenario (throws LeftOut) if the lab cannot observe its writes at the nodes. Otherwise the scenario would pass
 * without evidence.
 */
export function requireSeenWrites({ writes, findings }: LabCluster): void {
  if (writes.length > 0 && !findings.hasJudgedWrite)
    throw new LeftOut("the lab cannot tell from /status or from the RPCs which nodes have a write");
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

/**
 * Forces an election between the two connected nodes, while the third is down or is `cutOff`. Returns the winner, or null if
 * no new term began, which can happen with pre-vote.
 */
export async function electAgain(cluster: LabCluster, cutOff: readonly string[]): Promise<Sample | null> {
  const { id, term } = await cluster.converge();
  if (term === null) return null;
  const follower = cluster.connectedIds.find((other) => other !== id)!;
  cluster.did(`allows only RPCs from ${follower} to ${id}`);
  await cluster.harness.openOnly?.([[follower, id]]);
  await passesTerm(
    cluster,
    follower,
    term,
    cluster.findings.hasPreVote ? 2 * timeoutMs(cluster) : decisionMs(cluster),
  );
  await cluster.isolate(cutOff);
  const leader = await cluster.leader();
  return leader.term === term ? null : leader;
}
