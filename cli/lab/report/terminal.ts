import { exchangeLines, failureParts, headingOf, lineText, UNCHECKED_INTRO } from "./blocks.ts";
import type { LabResult, ScenarioResult } from "./result.ts";

export function scenarioLines(scenario: ScenarioResult): string[] {
  const { sentences, failure } = scenario;
  const lines = [
    ...sentences,
    ...failureParts(failure).map((part) => part.join(": ")),
    ...exchangeLines(failure?.exchanges ?? []),
  ];
  return [headingOf(scenario), ...lines.map((line) => `   ${line}`), ""];
}

export function closingLines({ ok, unchecked, notes, lastLines, summary }: LabResult): string[] {
  const last = lastLines.length === 0 ? [] : ["The program's last lines:", ...lastLines.map(lineText), ""];
  const rules = ok ? [UNCHECKED_INTRO, ...unchecked.map((rule) => `   ${rule}`), ""] : [];
  return [...last, ...rules, ...notes, summary];
}
