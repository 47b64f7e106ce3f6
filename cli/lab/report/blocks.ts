import { printable } from "../../../shared/text/printable.ts";
import { ASK_EVERY_MS } from "../cluster/observer.ts";
import type { Failure, LabResult, ScenarioResult } from "../cluster/result.ts";
import { OWN_PROGRAMS, RESULT_WORDS } from "../cluster/result.ts";
import type { Exchange } from "../evidence/exchange.ts";
import type { Line, RolePhase } from "../evidence/journal.ts";
import { logText, seconds } from "../evidence/words.ts";
import { FIGURE_2 } from "./figure-2.ts";
import { logsPicture, NARROW_WIDTH, timelinePicture } from "./pictures.ts";
import { skipsChecks } from "./verdict.ts";

/** A part of the report, which becomes HTML and Markdown (formats.ts). All texts are plain. */
export type ReportBlock =
  | { readonly type: "heading"; readonly level: 1 | 2 | 3; readonly text: string }
  | { readonly type: "byline"; readonly name: string; readonly text: string }
  | { readonly type: "text"; readonly text: string; readonly label?: string }
  | { readonly type: "list"; readonly items: readonly string[] }
  | { readonly type: "table"; readonly rows: readonly (readonly string[])[] }
  | { readonly type: "overview"; readonly rows: readonly OverviewRow[] }
  | { readonly type: "picture"; readonly svg: string; readonly narrowSvg: string }
  /** Raw evidence. On a screen it is folded, unless `isOpen`. */
  | {
      readonly type: "lines";
      readonly title: string;
      readonly lines: readonly string[];
      readonly isOpen: boolean;
    };

/** A scenario in the table with which the report opens. */
export interface OverviewRow {
  readonly name: string;
  readonly result: ScenarioResult["result"];
  readonly why: string;
  /** The scenario passed, but skipped checks. */
  readonly isPartial: boolean;
  /** The heading of the scenario's section in the report, or null if it has no section. */
  readonly heading: string | null;
}

const EXCHANGES_TITLE = "Last relevant requests and replies";
const POLLING_NOTE = `The lab waited ${ASK_EVERY_MS} ms between polls of each node, so times may be late by that much, and shorter-lived states may be missing.`;

const text = (sentence: string): ReportBlock => ({ type: "text", text: sentence });
const labelled = ([label, part]: [string, string]): ReportBlock => ({ type: "text", label, text: part });
const table = (head: string[], rows: string[][]): ReportBlock => ({ type: "table", rows: [head, ...rows] });

export function reportBlocks(lab: LabResult): ReportBlock[] {
  const { name, program, date, verdict, doubt, summary, notes, lastLines, scenarios } = lab;
  const failed = scenarios.find(({ failure }) => failure !== null);
  return [
    { type: "heading", level: 1, text: `Raft lab report: ${verdict}` },
    ...(doubt === null ? [] : [labelled(["In doubt", doubt])]),
    { type: "byline", name, text: `${program}, run on ${date.slice(0, 10)} at ${date.slice(11, 16)} UTC` },
    ...(failed ? firstFailure(failed) : [labelled(["Result", summary])]),
    ...linesBlock("Last lines of program output", lastLines.map(lineText), true),
    ...openingChart(failed, lab),
    { type: "overview", rows: scenarios.map(overviewRow) },
    ...(failed ? [labelled(["Result", summary])] : []),
    ...accountBlocks(lab),
    ...instanceBlocks(lab),
    ...notes.map(text),
    ...(listsUnchecked(lab) ? [text(coverageLine(lab))] : []),
    ...scenarios.flatMap((scenario) => (scenario.result === "not run" ? [] : scenarioBlocks(scenario, lab))),
    { type: "heading", level: 2, text: "Leaders" },
    leadersTable(lab),
    ...(lab.instances === undefined ? [text(POLLING_NOTE)] : []),
    ...(listsUnchecked(lab) ? uncheckedBlocks(lab) : []),
  ];
}

function leadersTable({ leaders, instances }: LabResult): ReportBlock {
  // `ec2 lab` never starts a fresh cluster, so it needs no column that numbers them.
  const first = instances === undefined ? 0 : 1;
  return table(
    ["Cluster", "Term", "Leader", "First seen at"].slice(first),
    leaders.map(({ cluster, term, node, atMs }) =>
      [String(cluster), String(term), node, seconds(atMs)].slice(first),
    ),
  );
}

function accountBlocks({ aws }: LabResult): ReportBlock[] {
  if (aws === undefined) return [];
  const { account, region, cluster, caller } = aws;
  return [table(["AWS account", "Region", "Cluster", "Caller"], [[account, region, cluster, caller]])];
}

function instanceBlocks({ instances }: LabResult): ReportBlock[] {
  if (instances === undefined) return [];
  const rows = instances.map((one) => [
    one.node,
    one.instance,
    one.instanceType,
    one.zone,
    one.privateAddress,
    one.url,
  ]);
  return [table(["Node", "Instance", "Type", "Zone", "Private address", "Client URL"], rows)];
}

/** The unchecked rules qualify the pass of a tested program. Without `--cmd`, the lab only demonstrates Raft Lite. */
export function listsUnchecked({ verdict, program, instances }: LabResult): boolean {
  const isOwn = instances !== undefined || Object.values<string>(OWN_PROGRAMS).includes(program);
  return verdict === "passed" && !isOwn;
}

export function coverageLine({ unchecked }: LabResult): string {
  const rules = Object.keys(FIGURE_2).length;
  return `This run checked ${rules - unchecked.length} of the ${rules} rules in Figure 2.`;
}

function uncheckedBlocks({ unchecked }: LabResult): ReportBlock[] {
  return [
    { type: "heading", level: 2, text: "Unchecked rules" },
    text("This run did not check these rules from Figure 2 of the Raft paper:"),
    { type: "list", items: unchecked },
  ];
}

function firstFailure({ number, title, failure }: ScenarioResult): ReportBlock[] {
  const [{ code, evidence, cause, hint, exchanges }] = sectionsOf(failure) as [Failure];
  const [key, ...others] = failure!.rules ?? [];
  return [
    labelled([
      `First failure, in ${number}. ${title} (${key === undefined ? code : `${code}: ${key}`})`,
      cause === null ? evidence : `${evidence}. ${cause}`,
    ]),
    labelled(["Hint", hint]),
    ...linesBlock(EXCHANGES_TITLE, exchangeLines(exchanges), true),
    ...(others.length === 0 ? [] : [labelled(["Also broken in this scenario", others.join(", ")])]),
  ];
}

/** Splits a failure into one for each broken rule. `heading` is set if the failure names rules. */
export function sectionsOf(failure: Failure | null): (Failure & { readonly heading?: string })[] {
  if (failure?.broken === undefined) return failure === null ? [] : [failure];
  return failure.broken.map((rule) => ({ ...failure, ...rule, heading: `Broken rule: ${rule.key}` }));
}

function linesBlock(title: string, lines: readonly string[], isOpen = false): ReportBlock[] {
  return lines.length === 0 ? [] : [{ type: "lines", title, lines, isOpen }];
}

export function headingOf({ number, title, result }: ScenarioResult): string {
  return `${number}. ${title}: ${RESULT_WORDS[result]}`;
}

function overviewRow(scenario: ScenarioResult): OverviewRow {
  const { number, title, result, failure, sentences, caveat = "" } = scenario;
  const remark = result === "left out" ? (sentences[0] ?? "").replace(/^Skipped because /, "") : caveat;
  return {
    name: `${number}. ${title}`,
    result,
    why:
      failure === null
        ? remark
        : `${failure.code}: ${failure.rules?.join(", ") ?? failure.cause ?? failure.evidence}`,
    isPartial: result === "held" && skipsChecks(scenario),
    heading: result === "not run" ? null : headingOf(scenario),
  };
}

function picture(draw: (width?: number) => string): ReportBlock {
  return { type: "picture", svg: draw(), narrowSvg: draw(NARROW_WIDTH) };
}

/** The chart of the first failure, or else of the leader's crash, or else of the first scenario that has one. */
function openingChart(failed: ScenarioResult | undefined, lab: LabResult): ReportBlock[] {
  const held = lab.scenarios.filter(({ result }) => result === "held");
  const shown = failed ?? held.find(({ name }) => name === "leader-failure") ?? held[0];
  return shown === undefined ? [] : rolesChart(shown, lab, `Scenario ${shown.number}: ${shown.title}.`);
}

function rolesChart(
  scenario: ScenarioResult,
  { timeline, instances }: LabResult,
  title?: string,
): ReportBlock[] {
  const { nodes, lines, toMs } = scenario;
  // On instances, all times come from log lines. A solo scenario has no cluster to draw.
  if (nodes.length === 0 || (instances !== undefined && lines.length === 0)) return [];
  const ids = nodes.map(({ id }) => id);
  const fromMs = firstResponseMs(timeline, scenario);
  return [picture((width) => timelinePicture(timeline, fromMs, toMs, ids, { width, title }))];
}

function scenarioBlocks(scenario: ScenarioResult, lab: LabResult): ReportBlock[] {
  const { result, question, sentences, failure, nodes, startLines, steps, lines } = scenario;
  const intro: ReportBlock[] = [
    { type: "heading", level: 2, text: headingOf(scenario) },
    text(question),
    ...sentences.map(text),
  ];
  const transcript = [
    ...linesBlock("Start commands", startLines),
    ...linesBlock("Lab actions as curl commands, with responses", steps.flatMap(stepLines)),
    ...linesBlock(lab.instances ? "Node output" : "Lab actions and node output", lines.map(lineText)),
  ];
  if (result === "left out") return [...intro, ...transcript];
  const rows = nodes.map(({ id, state, term, commitIndex, log }) =>
    [id, state, term, commitIndex, log && logText(log)].map((cell) => String(cell ?? "–")),
  );
  return [
    ...intro,
    ...sectionsOf(failure).flatMap((section): ReportBlock[] => [
      ...(section.heading === undefined
        ? []
        : [{ type: "heading", level: 3, text: section.heading } as const]),
      ...failureParts(section).map(labelled),
      ...linesBlock(EXCHANGES_TITLE, exchangeLines(section.exchanges)),
    ]),
    ...rolesChart(scenario, lab),
    ...(nodes.some(({ log }) => log?.length) ? [picture((width) => logsPicture(nodes, width))] : []),
    ...(rows.length > 0 ? [table(["Node", "State", "Term", "commitIndex", "Log"], rows)] : []),
    ...transcript,
  ];
}

/** Returns when a node first responded in the scenario, so that its timeline does not begin with process startup. */
function firstResponseMs(timeline: readonly RolePhase[], { fromMs, toMs }: ScenarioResult): number {
  const before = new Map(timeline.filter(({ atMs }) => atMs <= fromMs).map(({ id, state }) => [id, state]));
  if (before.values().some((state) => state !== "Down")) return fromMs;
  return timeline.find(({ atMs, state }) => atMs > fromMs && atMs < toMs && state !== "Down")?.atMs ?? fromMs;
}

function stepLines({ line, output }: ScenarioResult["steps"][number]): string[] {
  return output === undefined ? [line] : [`$ ${line}`, `  ${output}`];
}

export function exchangeLines(exchanges: readonly Exchange[]): string[] {
  return exchanges
    .flatMap(({ atMs, from, to, request, reply }) => {
      const time = `${(atMs / 1000).toFixed(2)} s`;
      return [
        `${time}  ${from} → ${to}: ${request}`,
        `${" ".repeat(time.length)}  ${to} → ${from}: ${reply}`,
      ];
    })
    .map(printable);
}

export function lineText({ atMs, id, text }: Line): string {
  return `${(atMs / 1000).toFixed(2).padStart(6)} s  ${(id ?? "lab").padEnd(3)}  ${text}`;
}

export function failureParts(failure: Failure): [label: string, text: string][] {
  return [
    ["Evidence", failure.evidence],
    ...(failure.cause === null ? [] : [["Cause", failure.cause] as [string, string]]),
    ["Rule", `${failure.rule} Raft paper, ${failure.section}.`],
    ["Hint", failure.hint],
  ];
}
