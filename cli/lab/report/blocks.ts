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
  | { readonly type: "picture"; readonly svg: string }
  | { readonly type: "lines"; readonly lines: readonly string[]; readonly isOpen: boolean };

const text = (sentence: string): ReportBlock => ({ type: "text", text: sentence });
const labelled = ([label, part]: [string, string]): ReportBlock => ({ type: "text", label, text: part });
const table = (head: string[], rows: string[][]): ReportBlock => ({ type: "table", rows: [head, ...rows] });

export function reportBlocks(lab: LabResult): ReportBlock[] {
  const { program, date, summary, notes, leaders, scenarios, timeline } = lab;
  return [
    { type: "heading", level: 1, text: "Raft lab report" },
    labelled(["Result", summary]),
    ...scenarios.flatMap(({ failure }) => failureParts(failure).slice(1)).map(labelled),
    text(`Program: ${program}. Run on ${date}.`),
    table(
      ["Scenario", "Result"],
      scenarios.map(({ title, result }, at) => [`${at + 1}. ${title}`, result]),
    ),
    ...notes.map(text),
    ...scenarios.flatMap((scenario, at) =>
      scenario.result === "not run" ? [] : scenarioBlocks(scenario, at + 1, timeline),
    ),
    { type: "heading", level: 2, text: "Leaders" },
    table(
      ["Term", "Leader", "First seen at"],
      leaders.map(({ term, node, atMs }) => [String(term), node, seconds(atMs)]),
    ),
    text(
      `The lab asked every node for GET /status again ${ASK_EVERY_MS} ms after each answer. So times may be late by that much, and shorter states may be missing.`,
    ),
  ];
}

function scenarioBlocks(
  scenario: ScenarioResult,
  number: number,
  timeline: LabResult["timeline"],
): ReportBlock[] {
  const { title, result, question, sentences, failure, nodes, lines, fromMs, toMs } = scenario;
  const intro: ReportBlock[] = [
    { type: "heading", level: 2, text: `${number}. ${title}: ${result}` },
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
    ["Rule", `${failure.rule} Raft paper, ${failure.section}.`],
    ["Where to look", failure.hint],
  ];
}
