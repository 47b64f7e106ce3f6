import type { LabCluster } from "../cluster/cluster.ts";
import type { NodeResult, ScenarioResult } from "../cluster/result.ts";
import type { Line } from "../evidence/journal.ts";
import { SCENARIO_NAMES, TITLES } from "../evidence/scenario-list.ts";
import { entriesOf } from "../evidence/status.ts";
import { IDS } from "../harness/harness.ts";
import type { Scenario } from "./scenario.ts";

const FIRST_LINES = 15;
const LAST_LINES = 30;

export function unplayed(
  { now, takesWrites }: LabCluster,
  { name, question, withoutWrites }: Pick<Scenario, "name" | "question" | "withoutWrites">,
): ScenarioResult {
  return {
    number: SCENARIO_NAMES.indexOf(name) + 1,
    name,
    title: TITLES[name],
    question: takesWrites ? question : (withoutWrites ?? question),
    result: "held",
    sentences: [],
    failure: null,
    fromMs: now,
    toMs: now,
    nodes: [],
    startLines: [],
    steps: [],
    lines: [],
  };
}

/** The part of a result that does not depend on how the scenario ended. */
export function commonResult(
  cluster: LabCluster,
  fromMs: number,
): Pick<ScenarioResult, "fromMs" | "nodes" | "startLines" | "steps" | "lines"> {
  const { journal, transcript } = cluster.observer;
  cluster.showStatuses();
  const all = journal.lines.filter(({ atMs }) => atMs >= fromMs);
  // Shorten each node's output separately, so that a noisy node cannot hide another node's last lines.
  const shown = new Map([null, ...IDS].flatMap((id) => firstAndLast(all.filter((line) => line.id === id))));
  return {
    fromMs,
    nodes: IDS.map((id) => nodeResult(cluster, id)),
    startLines: [...new Set(IDS.flatMap((id) => transcript.startLines.get(id) ?? []))],
    steps: transcript.take(),
    lines: all.flatMap((line) => shown.get(line) ?? []),
  };
}

/**
 * Keeps the first and last of `lines`, with a marker for the omitted ones. Returns pairs of an original line and the line to
 * show.
 */
function firstAndLast(lines: readonly Line[]): [Line, Line][] {
  const kept = (some: readonly Line[]) => some.map((line): [Line, Line] => [line, line]);
  const hidden = lines.slice(FIRST_LINES, -LAST_LINES);
  if (hidden.length < 2) return kept(lines);
  const gap = { ...hidden[0]!, text: `… ${hidden.length} more lines` };
  return [...kept(lines.slice(0, FIRST_LINES)), [hidden[0]!, gap], ...kept(lines.slice(-LAST_LINES))];
}

export function nodeResult(
  { observer, findings: { notes, testsOnlyElections } }: Pick<LabCluster, "observer" | "findings">,
  id: string,
): NodeResult {
  const { state, term } = observer.journal.phaseOf(id);
  const sample = observer.last.get(id);
  if (!sample?.log) return { id, state, term, commitIndex: sample?.commitIndex ?? null, log: null };
  const end = observer.safety.committedEnd(sample);
  if (end === null && sample.commitIndex !== null && !sample.isLogInferred && !testsOnlyElections) {
    notes.add(
      "Skipped the check of committed entries because commitIndex counts entries that the log does not show.",
    );
  }
  const log = entriesOf(sample).map(([index, entry]) => ({
    index,
    ...entry,
    isCommitted: index < (end ?? 0),
  }));
  return { id, state, term, commitIndex: sample.commitIndex, log };
}
