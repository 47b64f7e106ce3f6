import type { LabCluster } from "./cluster.ts";
import { firstScenarios, powerFailure } from "./crash-scenarios.ts";
import { IDS } from "./harness/harness.ts";
import { Bypassed, partitionedFollower, partitionedLeader } from "./partition-scenarios.ts";
import type { NodeResult, ScenarioResult } from "./report/result.ts";
import { LabViolation, LeftOut, RULES } from "./rules.ts";
import type { Program, Scenario } from "./scenario.ts";
import { entriesOf } from "./status.ts";
import { staleCandidate, twoCandidates } from "./vote-scenarios.ts";

const LINES_PER_WRITER = 25;

/**
 * Runs the scenarios, the plainest first, and gives each result as it comes. None is run after a failure: on a damaged cluster
 * the later ones would fail for the same reason, but name another rule.
 */
export async function* runScenarios(
  cluster: LabCluster,
  program: Program,
): AsyncGenerator<ScenarioResult, void> {
  const { steering } = cluster.harness;
  const partitions = [
    partitionedFollower,
    partitionedLeader,
    ...(steering ? [twoCandidates(steering), staleCandidate(steering)] : []),
  ];
  let bypassed: Bypassed | null = null;
  let hasFailed = false;
  for (const scenario of [...firstScenarios, ...partitions, powerFailure]) {
    const fromMs = cluster.now;
    const sentences: string[] = [];
    const resultOf = (result: ScenarioResult["result"]) => ({
      ...aftermath(cluster, scenario, fromMs),
      result,
      sentences,
      failure: null,
    });
    if (hasFailed) {
      yield { ...resultOf("not run"), nodes: [], lines: [] };
      continue;
    }
    try {
      if (bypassed !== null && partitions.includes(scenario)) throw bypassed;
      for await (const sentence of scenario.run(cluster, program)) sentences.push(sentence);
      yield resultOf("held");
    } catch (error) {
      if (error instanceof Bypassed) bypassed = error;
      if (error instanceof LeftOut) {
        await cluster.isolate([]);
        yield { ...resultOf("left out"), sentences: [`Left out, because ${error.message}.`] };
      } else if (error instanceof LabViolation) {
        hasFailed = true;
        const failure = { code: error.rule, evidence: error.message, ...RULES[error.rule] };
        yield { ...resultOf("failed"), failure };
      } else throw error;
    }
  }
}

/** The part of a result that does not depend on how the scenario ended. */
function aftermath(cluster: LabCluster, { title, question }: Scenario, fromMs: number) {
  const all = cluster.observer.journal.lines.filter(({ atMs }) => atMs >= fromMs);
  // A node that prints a lot must not hide the last words of another.
  const kept = new Set(
    [null, ...IDS].flatMap((id) => all.filter((line) => line.id === id).slice(-LINES_PER_WRITER)),
  );
  const nodes = IDS.map((id) => nodeResult(cluster, id));
  return { title, question, fromMs, toMs: cluster.now, nodes, lines: all.filter((line) => kept.has(line)) };
}

function nodeResult({ observer, notes }: LabCluster, id: string): NodeResult {
  const { state, term } = observer.journal.phaseOf(id);
  const sample = observer.last.get(id);
  if (!sample?.log) return { id, state, term, commitIndex: sample?.commitIndex ?? null, log: null };
  const end = observer.safety.committedEnd(sample);
  if (end === null && sample.commitIndex !== null) {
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
