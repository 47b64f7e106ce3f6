import { join } from "node:path";
import type { LabResult, ScenarioResult } from "../cluster/result.ts";
import {
  coverageLine,
  exchangeLines,
  failureParts,
  headingOf,
  lineText,
  listsUnchecked,
  sectionsOf,
} from "./blocks.ts";

export function scenarioLines(scenario: ScenarioResult): string[] {
  const { sentences, failure } = scenario;
  const lines = [
    ...sentences,
    ...sectionsOf(failure).flatMap((section) => [
      ...(section.heading === undefined ? [] : ["", section.heading]),
      ...failureParts(section).map((part) => part.join(": ")),
      ...exchangeLines(section.exchanges),
    ]),
  ];
  return [headingOf(scenario), ...lines.map((line) => line && `   ${line}`), ""];
}

export function closingLines(lab: LabResult): string[] {
  const { notes, lastLines, summary, doubt } = lab;
  const last =
    lastLines.length === 0 ? [] : ["Last lines of program output:", ...lastLines.map(lineText), ""];
  return [
    ...last,
    ...(listsUnchecked(lab) ? [coverageLine(lab)] : []),
    ...notes,
    summary,
    ...(doubt === null ? [] : [`In doubt: ${doubt}`]),
  ];
}

export function reportLine(out: string): string {
  return `Report: ${join(out, "report.html")} and ${join(out, "report.md")}`;
}
