import type { Line } from "../journal.ts";
import { ASK_EVERY_MS } from "../observer.ts";
import { logText, seconds } from "../words.ts";
import { logsPicture, timelinePicture } from "./pictures.ts";
import type { Failure, LabResult, ScenarioResult } from "./result.ts";

/** A part of the report, which becomes HTML and Markdown (formats.ts). All texts are plain. */
export type ReportBlock =
  | { readonly type: "heading"; readonly level: 1 | 2; readonly text: string }
  | { readonly type: "text"; readonly text: string; readonly label?: string }
  | { readonly type: "table"; readonly rows: readonly (readonly string[])[] }
  | { readonly type: "overview"; readonly rows: readonly OverviewRow[] }
  | { readonly type: "picture"; readonly svg: string }
  | { readonly type: "lines"; readonly lines: readonly string[]; readonly isOpen: boolean };

/** A scenario in the table with which the report opens. */
export interface OverviewRow {
  readonly name: string;
  readonly result: ScenarioResult["result"];
  readonly why: string;
  /** Of its section. null: it has none. */
  readonly heading: string | null;
}

const text = (sentence: string): ReportBlock => ({ type: "text", text: sentence });
const labelled = ([label, part]: [string, string]): ReportBlock => ({ type: "text", label, text: part });
const table = (head: string[], rows: string[][]): ReportBlock => ({ type: "table", rows: [head, ...rows] });

export function reportBlocks(lab: LabResult): ReportBlock[] {
  const { program, date, verdict, summary, notes, leaders, scenarios, timeline } = lab;
  return [
    { type: "heading", level: 1, text: `Raft lab report: ${verdict}` },
    { type: "overview", rows: scenarios.map((scenario, at) => overviewRow(scenario, at + 1)) },
    labelled(["Result", summary]),
    ...notes.map(text),
    text(`Program: ${program}. Run on ${date}.`),
    ...scenarios.flatMap((scenario, at) =>
      scenario.result === "not run" ? [] : scenarioBlocks(scenario, at + 1, timeline),
    ),
    { type: "heading", level: 2, text: "Leaders" },
    table(
      ["Cluster", "Term", "Leader", "First seen at"],
      leaders.map(({ cluster, term, node, atMs }) => [String(cluster), String(term), node, seconds(atMs)]),
    ),
    text(
      `The lab looked at every node again ${ASK_EVERY_MS} ms after each look. So times may be late by that much, and shorter states may be missing.`,
    ),
  ];
}

function headingOf({ title, result }: ScenarioResult, number: number): string {
  return `${number}. ${title}: ${result}`;
}

function overviewRow(scenario: ScenarioResult, number: number): OverviewRow {
  const { title, result, failure, sentences } = scenario;
  const leftOut = result === "left out" ? (sentences[0] ?? "").replace(/^Left out, because /, "") : "";
  return {
    name: `${number}. ${title}`,
    result,
    why: failure === null ? leftOut : `${failure.code}: ${failure.cause ?? failure.evidence}`,
    heading: result === "not run" ? null : headingOf(scenario, number),
  };
}

function scenarioBlocks(
  scenario: ScenarioResult,
  number: number,
  timeline: LabResult["timeline"],
): ReportBlock[] {
  const { result, question, sentences, failure, nodes, lines, fromMs, toMs } = scenario;
  const intro: ReportBlock[] = [
    { type: "heading", level: 2, text: headingOf(scenario, number) },
    text(question),
    ...sentences.map(text),
  ];
  if (result === "left out") return intro;
  const rows = nodes.map(({ id, state, term, commitIndex, log }) =>
    [id, state, term, commitIndex, log && logText(log)].map((cell) => String(cell ?? "–")),
  );
  const pictures = [
    timelinePicture(timeline, fromMs, toMs),
    ...(nodes.some(({ log }) => log?.length) ? [logsPicture(nodes)] : []),
  ];
  return [
    ...intro,
    ...failureParts(failure).map(labelled),
    ...pictures.map((svg): ReportBlock => ({ type: "picture", svg })),
    table(["Node", "State", "Term", "commitIndex", "Log"], rows),
    { type: "lines", isOpen: failure !== null, lines: lines.map(lineText) },
  ];
}

function lineText({ atMs, id, text }: Line): string {
  return `${(atMs / 1000).toFixed(2).padStart(6)} s  ${(id ?? "lab").padEnd(3)}  ${text}`;
}

export function failureParts(failure: Failure | null): [label: string, text: string][] {
  if (failure === null) return [];
  return [
    ["Evidence", failure.evidence],
    ...(failure.cause === null ? [] : [["Cause", failure.cause] as [string, string]]),
    ["Rule", `${failure.rule} Raft paper, ${failure.section}.`],
    ["Where to look", failure.hint],
  ];
}
