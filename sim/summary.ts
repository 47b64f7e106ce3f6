import { inObjectRuns } from "./objects/simulate-object.ts";
import type { SeedResult } from "./run-seed.ts";
import type { HistoryFigures } from "./workloads/store/figures.ts";
import { describeFigures, isEvidence } from "./workloads/store/figures.ts";

/** Returns a one-line summary of a seed. For a failed seed, adds the violation and the command that replays the seed. */
export function seedLines({ seed, events, virtualMs, figures, counts, failure }: SeedResult): string {
  const of = (pattern: RegExp) =>
    counts.reduce((sum, [what, times]) => (pattern.test(what) ? sum + times : sum), 0);
  const parts = [
    `${events} events`,
    `${(virtualMs / 1000).toFixed(1)} s`,
    describeFigures(figures),
    `${of(/^elections$/)} elections`,
    `${of(/^(fault: (crash|power loss)|failed nodes)/)} crashes`,
    `${of(/^fault: .*partition$/)} partitions`,
    `${of(/^truncations$/)} truncations`,
  ];
  const doubt = isEvidence(figures) ? "" : " (does not count)";
  const line = `seed ${seed}: ${parts.join(", ")}${doubt}`;
  return line + failureLines(failure, `--seed ${seed}`);
}

/** Like `seedLines`, for a run with `--objects`. */
export function objectLines({ seed, events, virtualMs, counts, failure }: SeedResult): string {
  const of = (what: string) => `${new Map(counts).get(inObjectRuns(what)) ?? 0} ${what}`;
  const line = `seed ${seed}: ${events} events, ${(virtualMs / 1000).toFixed(1)} s, ${["changes", "deployments", "alarms"].map(of).join(", ")}`;
  return line + failureLines(failure, `--objects --seed ${seed}`);
}

function failureLines(failure: SeedResult["failure"], flags: string): string {
  if (failure === null) return "";
  return `\nFAILED at ${failure.at.toFixed(3)} ms: ${failure.message}\nreplay: npm run sim -- ${flags}`;
}

/**
 * Returns a summary line with the totals of all client histories, and the number of histories that are a meaningful test
 * (`isEvidence`).
 */
export function evidenceLine(all: readonly HistoryFigures[]): string {
  const sum = (of: (figures: HistoryFigures) => number) => all.reduce((total, each) => total + of(each), 0);
  const parts = [
    `${sum(({ operations }) => operations)} operations`,
    `${sum(({ leaderChanges }) => leaderChanges)} leader changes`,
    `${sum(({ unknown }) => unknown)} unknown outcomes`,
    `${Math.round((100 * sum(({ overlapping }) => overlapping)) / Math.max(1, all.length))}% overlapping in the mean`,
  ];
  return `histories that count: ${all.filter(isEvidence).length} of ${all.length} (${parts.join(", ")})`;
}

export function totalsTable(totals: ReadonlyMap<string, number>): string {
  const rows = [...totals].sort(([a], [b]) => (a < b ? -1 : 1));
  const width = Math.max(0, ...rows.map(([what]) => what.length));
  return rows.map(([what, times]) => `  ${what.padEnd(width)} ${times}`).join("\n");
}
