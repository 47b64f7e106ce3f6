import { plural } from "../../../shared/text/plural.ts";
import type { LabResult } from "../cluster/result.ts";
import type { RuleName } from "../evidence/rules.ts";

export interface Submission {
  /** The name of the submission's folder. */
  readonly name: string;
  /** The submission's folder. The path is absolute, so that the `--cmd` template may change the working directory. */
  readonly path: string;
  /** The report's folder below `--out`. It has the submission's name, unless that name is taken. */
  readonly reportFolder: string;
  /** Why the submission cannot be run, or null. */
  readonly obstacle: string | null;
}

/** The results of all submissions as plain data, which `lab --each --json` prints. */
export interface ClassResult {
  /** false if the run is still in progress, or was interrupted. */
  readonly complete: boolean;
  /** The `--cmd` template. */
  readonly program: string;
  /** The flags that each lab got. */
  readonly flags: readonly string[];
  readonly date: string;
  readonly summary: string;
  readonly notes: readonly string[];
  /** Each failure code with the number of submissions that have it, the most frequent first. */
  readonly faults: readonly (readonly [RuleName, number])[];
  /** The same for the rules behind the code `breaks-rule`. */
  readonly rules: readonly (readonly [string, number])[];
  readonly submissions: readonly ClassRow[];
}

export interface ClassRow {
  readonly submission: string;
  readonly verdict: LabResult["verdict"];
  readonly doubt: LabResult["doubt"];
  readonly faults: number;
  /** The submission's failure codes, without duplicates, in alphabetical order. */
  readonly codes: readonly RuleName[];
  /** The keys of the rules behind the code `breaks-rule`, in alphabetical order. */
  readonly rules: readonly string[];
  readonly summary: string;
  /** The report's path relative to `--out`, with a forward slash, or null if there is no report. */
  readonly report: string | null;
}

export function judgedRow({ name, reportFolder }: Submission, result: LabResult): ClassRow {
  const { verdict, doubt, summary, scenarios } = result;
  const codes = [...new Set(scenarios.flatMap(({ failure }) => failure?.code ?? []))].sort();
  const rules = scenarios.flatMap(({ failure }) => failure?.rules ?? []).sort();
  const report = `${reportFolder}/report.html`;
  return { submission: name, verdict, doubt, faults: codes.length, codes, rules, summary, report };
}

export function unjudgedRow({ name }: Submission, summary: string, doubt: string | null = null): ClassRow {
  return {
    submission: name,
    verdict: "not judged",
    doubt,
    faults: 0,
    codes: [],
    rules: [],
    summary,
    report: null,
  };
}

export function totalsOf(rows: readonly ClassRow[]): Pick<ClassResult, "summary" | "faults" | "rules"> {
  const count = (verdict: ClassRow["verdict"]) => rows.filter((row) => row.verdict === verdict).length;
  const doubts = rows.filter(({ doubt }) => doubt !== null).length;
  const advice =
    doubts === 0
      ? ""
      : ` Rerun ${plural(doubts, "submission")} in doubt, because the machine was overloaded.`;
  return {
    summary: `${count("passed")} of ${rows.length} passed, ${count("failed")} failed, ${count("not judged")} not judged.${advice}`,
    faults: byFrequency(rows.flatMap(({ codes }) => codes)),
    rules: byFrequency(rows.flatMap(({ rules }) => rules)),
  };
}

function byFrequency<Name extends string>(names: readonly Name[]): [Name, number][] {
  return [...new Set(names.toSorted())]
    .map((name): [Name, number] => [name, names.filter((other) => other === name).length])
    .sort((a, b) => b[1] - a[1]);
}

/** The most frequent faults, with each broken rule instead of the code `breaks-rule`. */
export function namedFaults({ faults, rules }: ClassResult): (readonly [name: string, count: number])[] {
  return [...faults.filter(([code]) => code !== "breaks-rule"), ...rules].sort((a, b) => b[1] - a[1]);
}
