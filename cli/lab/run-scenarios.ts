import { findCause } from "./causes.ts";
import type { LabCluster } from "./cluster.ts";
import type { Clusters } from "./clusters.ts";
import { election, laterScenarios, powerFailure, replication } from "./crash-scenarios.ts";
import { IDS } from "./harness/harness.ts";
import { Bypassed, partitionedFollower, partitionedLeader } from "./partition-scenarios.ts";
import type { Failure, NodeResult, ScenarioResult } from "./report/result.ts";
import { LabViolation, LeftOut, NoCalls, RULES } from "./rules.ts";
import type { Program, Scenario } from "./scenario.ts";
import { entriesOf } from "./status.ts";
import { staleCandidate, twoCandidates } from "./vote-scenarios.ts";

const LINES_PER_WRITER = 25;

/**
 * Runs the scenarios, the plainest first, and gives each result as it comes. After a failure the next one gets a fresh
 * cluster: on the damaged one it would fail for the same reason, but name another rule.
 */
export async function* runScenarios(
  clusters: Clusters,
  program: Program,
): AsyncGenerator<ScenarioResult, void> {
  let cluster = await clusters.fresh();
  const votes = cluster.harness.steering ? [twoCandidates, staleCandidate] : [];
  const partitions = [partitionedFollower, partitionedLeader, ...votes];
  let obstacle: LeftOut | null = null;
  let last: ScenarioResult | undefined;
  for (const scenario of [election, replication, ...laterScenarios, ...partitions, powerFailure]) {
    const isBlocked = obstacle instanceof NoCalls || partitions.includes(scenario);
    const why = (isBlocked && obstacle?.message) || scenario.obstacle?.(cluster, program);
    if (last?.failure?.code === "starts" || last?.result === "not run") {
      last = { ...unplayed(cluster, scenario), result: "not run" };
    } else if (why) {
      last = leftOut(unplayed(cluster, scenario), why);
    } else {
      const isFresh = cluster.isDamaged;
      if (isFresh) cluster = await clusters.fresh();
      let played = await play(cluster, scenario, program, isFresh);
      if (suspectsPeerList(cluster, played.error) && (await clusters.findPeerForm())) {
        cluster = await clusters.fresh();
        played = await play(cluster, scenario, program, false);
      }
      if (played.error instanceof Bypassed || played.error instanceof NoCalls) obstacle = played.error;
      last = played.result;
    }
    yield last;
  }
}

/** A program that misreads its peers ends, stays a candidate, or elects itself. One that never answers has another fault. */
function suspectsPeerList({ findings, observer }: LabCluster, error: LabViolation | LeftOut | null): boolean {
  if (error === null || !findings.mayTryPeerForms || observer.traffic.isAny) return false;
  return observer.hasExit || observer.last.size > 0;
}

async function play(
  cluster: LabCluster,
  scenario: Scenario,
  program: Program,
  isFresh: boolean,
): Promise<{ readonly result: ScenarioResult; readonly error: LabViolation | LeftOut | null }> {
  const fromMs = cluster.now;
  const sentences = isFresh ? ["After the failure above, the lab started a fresh cluster."] : [];
  const resultOf = () => ({ ...unplayed(cluster, scenario), ...aftermath(cluster, fromMs), sentences });
  let isPrepared = false;
  try {
    if (isFresh) await prepare(cluster, scenario);
    isPrepared = true;
    for await (const sentence of scenario.run(cluster, program)) sentences.push(sentence);
    // Nodes that have elected a leader need no other form of their peers.
    cluster.findings.mayTryPeerForms = false;
    return { result: resultOf(), error: null };
  } catch (error) {
    if (error instanceof LeftOut) {
      await cluster.isolate([]);
      return { result: leftOut(resultOf(), error.message), error };
    }
    if (!(error instanceof LabViolation)) throw error;
    cluster.isDamaged = true;
    if (!isPrepared) sentences.push("That cluster failed before this scenario could begin.");
    return {
      result: { ...resultOf(), result: "failed", failure: failureOf(cluster, error, program) },
      error,
    };
  }
}

/** Brings a fresh cluster to where the first two scenarios leave one, as far as the program has ever come. */
async function prepare(cluster: LabCluster, scenario: Scenario): Promise<void> {
  await cluster.found();
  if (scenario === replication || !cluster.findings.hasJudgedWrite) return;
  await cluster.write("x", 5);
  await cluster.converge();
  cluster.observer.safety.checkCommits();
}

function failureOf(cluster: LabCluster, violation: LabViolation, { isInMemory }: Program): Failure {
  // A node that has forgotten its term wins that term again, or votes in it again.
  const loss = violation.rule === "one-leader" && !isInMemory ? cluster.loss : null;
  const cause = loss
    ? { rule: loss.rule, text: `Before that: ${loss.message}.` }
    : (violation.found ?? findCause(cluster, violation.rule));
  const code = cause?.rule ?? violation.rule;
  const hint = (loss ? loss.found : cause)?.hint ?? RULES[code].hint;
  return { code, evidence: violation.message, cause: cause?.text ?? null, ...RULES[code], hint };
}

function leftOut(result: ScenarioResult, why: string): ScenarioResult {
  return { ...result, result: "left out", sentences: [`Left out, because ${why}.`] };
}

function unplayed(
  { now, takesWrites }: LabCluster,
  { title, question, withoutWrites }: Scenario,
): ScenarioResult {
  const asked = takesWrites ? question : (withoutWrites ?? question);
  return {
    title,
    question: asked,
    result: "held",
    sentences: [],
    failure: null,
    fromMs: now,
    toMs: now,
    nodes: [],
    lines: [],
  };
}

/** The part of a result that does not depend on how the scenario ended. */
function aftermath(cluster: LabCluster, fromMs: number) {
  const all = cluster.observer.journal.lines.filter(({ atMs }) => atMs >= fromMs);
  // A node that prints a lot must not hide the last words of another.
  const kept = new Set(
    [null, ...IDS].flatMap((id) => all.filter((line) => line.id === id).slice(-LINES_PER_WRITER)),
  );
  const nodes = IDS.map((id) => nodeResult(cluster, id));
  return { fromMs, nodes, lines: all.filter((line) => kept.has(line)) };
}

function nodeResult({ observer, findings: { notes } }: LabCluster, id: string): NodeResult {
  const { state, term } = observer.journal.phaseOf(id);
  const sample = observer.last.get(id);
  if (!sample?.log) return { id, state, term, commitIndex: sample?.commitIndex ?? null, log: null };
  const end = observer.safety.committedEnd(sample);
  if (end === null && sample.commitIndex !== null && !sample.isLogInferred) {
    notes.add(
      "Left out, because commitIndex counts entries that the log does not show: which entries the nodes call committed.",
    );
  }
  const log = entriesOf(sample).map(([index, entry]) => ({
    index,
    ...entry,
    isCommitted: index < (end ?? 0),
  }));
  return { id, state, term, commitIndex: sample.commitIndex, log };
}
