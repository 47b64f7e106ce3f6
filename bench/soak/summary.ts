import { median, sum, whole } from "../figures.ts";
import { markdownTable } from "../tables.ts";
import type { SoakRecord } from "./record.ts";
import { NODE_NAMES, STEADY } from "./record.ts";
import type { Band, Finding, Verdict } from "./verdict.ts";
import { collectionsIn, leadShare, WARM_UP_REQUESTS } from "./verdict.ts";

/** A run and its verdict, as Markdown. */
export function summaryOf(record: SoakRecord, { findings, isLongEnough, problems }: Verdict): string {
  const table = markdownTable({
    title: "10th … 90th percentile of the samples",
    head: ["", "middle third", "last third", ""],
    rows: findings.map(({ name, unit, middle, last, outcome }) => [
      unit === "" ? name : `${name}, ${unit}`,
      bandText(middle, unit),
      bandText(last, unit),
      outcome,
    ]),
  });
  const lines = factsOf(record);
  if (!record.isComplete) lines.push("The run ended early, without the last check of all keys.");
  if (!isLongEnough) {
    lines.push(`Too short to judge growth: the first third needs ${whole(WARM_UP_REQUESTS)} requests.`);
  }
  const unjudged = findings.filter(({ outcome }) => outcome === "not judged").map(({ name }) => name);
  const but = unjudged.length === 0 ? "" : ` Not judged: ${unjudged.join(", ")}.`;
  const passed = isLongEnough ? `Nothing grew, and nothing was lost.${but}` : "Nothing was lost.";
  const ending = problems.length === 0 ? [passed] : problems.map((problem) => `FAILED: ${problem}`);
  return [table, "", ...lines.map((line) => `- ${line}`), "", ...ending].join("\n");
}

function factsOf(record: SoakRecord): string[] {
  const { samples, faults, requests, failures, checked, settings } = record;
  const minutes = ((samples.at(-1)?.seconds ?? 0) / 60).toFixed(1);
  const total = sum(Object.values(requests).map(({ answered, failed }) => answered + failed));
  const faultKinds = Object.entries(Object.groupBy(faults, ({ signal, role }) => `${signal} of a ${role}`));
  const usual = (name: "cores" | "loadAverage") => (median(samples.map((one) => one[name])) || 0).toFixed(2);
  return [
    `${minutes} minutes at ${settings.rate} requests a second; ${record.machine}.`,
    `${whole(total)} requests with those of watchers and locks. Failed: ${counts(Object.entries(failures))}.`,
    `Faults: ${counts(faultKinds.map(([kind, all]) => [kind, all!.length]))}.`,
    `${NODE_NAMES[STEADY]} was never restarted, and led for ${whole(100 * leadShare(record))} % of the time.`,
    `It had ${collectionsIn(samples)} full garbage collections.`,
    `Checked: ${whole(checked.values)} values that were read, and ${whole(checked.locks)} acquisitions of locks.`,
    `Medians: nodes and clients took ${usual("cores")} cores, at a load average of ${usual("loadAverage")}.`,
  ];
}

function counts(all: readonly (readonly [what: string, count: number])[]): string {
  return all.map(([what, count]) => `${whole(count)} × ${what}`).join(", ") || "none";
}

function bandText(band: Band | null, unit: Finding["unit"]): string {
  const text = (value: number) =>
    unit === "" ? whole(value) : (unit === "MB" ? value / 1e6 : value).toFixed(1);
  return band?.map(text).join(" … ") ?? "";
}
