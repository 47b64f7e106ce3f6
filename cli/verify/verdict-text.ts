import { shortStore } from "../../shared/recording/segment-name.ts";
import type { ClusterSummary, Finding, RecordingSummary, Verdict } from "../../shared/recording/verdict.ts";
import { plural } from "../../shared/text/plural.ts";
import { printable } from "../../shared/text/printable.ts";
import { textTable } from "../support/terminal/text-table.ts";

/** The length limit for printing a record. No record that a node writes is this long. */
const MAX_RECORD_LENGTH = 4000;

/** A verdict as text: the recordings, the gaps, the findings, and the verdict in the last line. */
export function verdictText(verdict: Verdict): string[] {
  const { recordings, clusters, gaps, findings, findingCount, accepted } = verdict;
  const lines = [...textTable([HEADING, ...recordings.map(rowOf)]), ...clusters.flatMap(clusterText)];
  if (gaps.length > 0) lines.push("", "Gaps that could not be checked:");
  for (const { message, path, line } of gaps) {
    lines.push(`  ${message}${path === null ? "" : ` (${path}:${line})`}`);
  }
  for (const finding of findings) lines.push("", ...findingText(finding));
  lines.push("");
  const more = findingCount > findings.length ? ` (showing the first ${findings.length})` : "";
  lines.push(
    accepted
      ? `Accepted: ${plural(recordings.length, "recording")}, no Raft rule violations found.`
      : `Refused: ${plural(findingCount, "finding")}${more}.`,
  );
  return lines.map(printable);
}

const HEADING = ["NODE", "STORE", "STARTS", "FROM", "TO", "RECORDS", "TERM", "LOG", "COMMIT", "ENDS"];

function rowOf(recording: RecordingSummary): string[] {
  const { node, store, firstBoot, lastBoot, from, to, records, term, last, commit, ended } = recording;
  const starts = rangeText(firstBoot, lastBoot);
  const span = [timeText(from), timeText(to)];
  return [node, shortStore(store), starts, ...span, records, term, last, commit, ended ?? "open"].map(String);
}

/** Formats a timestamp. An invalid one, as in a hand-edited record, is printed as a number. */
function timeText(wall: number): string {
  const date = new Date(wall);
  return Number.isNaN(date.getTime()) ? String(wall) : date.toISOString();
}

function clusterText({ clusterId, leaders, commit }: ClusterSummary): string[] {
  const byNode = [...Map.groupBy(leaders, ({ node }) => node)];
  const led = byNode.map(([node, own]) => `${node} ${rangesText(own.map(({ term }) => term))}`).join("; ");
  return [
    "",
    `Cluster ${clusterId}: ${plural(leaders.length, "leader")}, committed up to entry ${commit}`,
    `  terms led: ${led || "none recorded"}`,
  ];
}

/** Formats 1, 2, 3, 7 as "1-3, 7". */
function rangesText(numbers: readonly number[]): string {
  const ranges: [number, number][] = [];
  for (const number of numbers) {
    const range = ranges.at(-1);
    if (range !== undefined && range[1] + 1 === number) range[1] = number;
    else ranges.push([number, number]);
  }
  return ranges.map(([first, last]) => rangeText(first, last)).join(", ");
}

function rangeText(first: number, last: number): string {
  return first === last ? String(first) : `${first}-${last}`;
}

function findingText({ rule, message, records }: Finding): string[] {
  return [
    `${rule}: ${message}`,
    ...records.flatMap(({ path, line, text }) => [
      `  ${path}:${line}`,
      `    ${text.length > MAX_RECORD_LENGTH ? `${text.slice(0, MAX_RECORD_LENGTH)}…` : text}`,
    ]),
  ];
}
