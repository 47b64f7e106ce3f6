import { availableParallelism } from "node:os";
import { resolve } from "node:path";
import { plural } from "../../../shared/text/plural.ts";
import type { LabResult } from "../cluster/result.ts";
import { DOUBTS, withDoubt } from "../failures/load-doubt.ts";
import { MachineLoad } from "../failures/machine-load.ts";
import { ClassFiles } from "./class-files.ts";
import type { ClassResult, ClassRow, Submission } from "./class-result.ts";
import { judgedRow, totalsOf, unjudgedRow } from "./class-result.ts";
import type { LabChildEnd } from "./lab-child.ts";
import { runLabChild } from "./lab-child.ts";
import { localWord, withSubmission } from "./submission-template.ts";
import { findSubmissions } from "./submissions.ts";

export interface ClassOptions {
  readonly directory: string;
  readonly template: string;
  readonly out: string;
  /** How many labs run at a time. undefined: one per core. More would overload the machine whenever they start nodes. */
  readonly jobs: number | undefined;
  /** The flags that are passed to each lab. */
  readonly flags: readonly string[];
  readonly waitTimeoutMs: number;
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

/** One lab of one submission. */
interface Attempt {
  readonly row: ClassRow;
  readonly result: LabResult | null;
  /** Why concurrent labs may be to blame for this result, or null. */
  readonly rerunReason: string | null;
  /** The codes and rules of the faults that the machine cannot have caused. A second run might miss them. */
  readonly firmFaults: readonly string[];
}

const MAX_DEFAULT_JOBS = 8;
const PORT_IN_USE = /EADDRINUSE|address already in use|only one usage of each socket|WinError 10048/i;

/**
 * Grades each submission folder of a directory, and writes the results table. After an interruption, the table has the
 * results so far.
 */
export async function runClass(options: ClassOptions): Promise<ClassResult> {
  const load = new MachineLoad();
  try {
    return await new ClassRun(options, load).run();
  } finally {
    load.close();
  }
}

class ClassRun {
  readonly #options: ClassOptions;
  readonly #load: MachineLoad;
  readonly #files: ClassFiles;
  readonly #submissions: readonly Submission[];
  readonly #notes: string[];
  readonly #sharesDirectory: boolean;
  readonly #rows = new Map<Submission, ClassRow>();
  readonly #date = new Date().toISOString();

  constructor(options: ClassOptions, load: MachineLoad) {
    const { directory, out, template } = options;
    this.#options = options;
    this.#load = load;
    this.#files = new ClassFiles(out);
    ({ submissions: this.#submissions, notes: this.#notes } = findSubmissions(directory, out));
    const word = localWord(template);
    this.#sharesDirectory = word !== undefined;
    if (this.#sharesDirectory && !/\b(cd|pushd) |\{dir\}/i.test(template)) {
      this.#notes.push(
        `All submissions run in the current directory because the command refers to ${word}. If they write files, start the command with "cd {dir} &&" and use absolute paths.`,
      );
    }
  }

  async run(): Promise<ClassResult> {
    const { onProgress, signal } = this.#options;
    const total = this.#submissions.length;
    const jobs = Math.min(total, this.#options.jobs ?? Math.min(availableParallelism(), MAX_DEFAULT_JOBS));
    this.#files.begin(
      this.#submissions.map(({ reportFolder }) => reportFolder),
      this.#result(),
    );
    onProgress(`Judging ${plural(total, "submission")}, ${jobs} at a time.`);
    for (const note of this.#notes) onProgress(note);
    const doubted = new Map<Submission, Attempt>();
    const waiting = this.#submissions.values();
    const work = async (): Promise<void> => {
      for (const submission of waiting) {
        const attempt = await this.#judge(submission);
        if (attempt === null) return;
        if (jobs > 1 && attempt.rerunReason !== null) {
          onProgress(`${attempt.row.submission}: will be rerun on its own because ${attempt.rerunReason}`);
          doubted.set(submission, attempt);
        } else this.#record(submission, attempt);
      }
    };
    await Promise.all(Array.from({ length: jobs }, work));
    for (const [submission, first] of doubted) {
      const second = await this.#judge(submission);
      if (missesFirmFault(second, first)) this.#record(submission, first);
      else if (second !== null) this.#record(submission, second);
    }
    const result = this.#result(signal.aborted ? "The run was interrupted" : undefined);
    this.#files.finish(result);
    return result;
  }

  /** Resolves with null if the run is interrupted before the lab has a result. */
  async #judge(submission: Submission): Promise<Attempt | null> {
    const { signal } = this.#options;
    if (signal.aborted) return null;
    const beganAt = Date.now();
    const { obstacle } = submission;
    const {
      outcome,
      mayComeFromLoad,
      firmFaults = [],
    }: LabChildEnd = obstacle === null
      ? await this.#runLab(submission)
      : { outcome: obstacle, mayComeFromLoad: false };
    if (signal.aborted && typeof outcome === "string") return null;
    // A lab that ends at once, or without a result, has not measured the load itself.
    const doubt = mayComeFromLoad && this.#load.wasStarved(beganAt) ? DOUBTS.overloaded : null;
    const result = typeof outcome === "string" ? null : withDoubt(outcome, outcome.doubt ?? doubt);
    const row =
      result === null ? unjudgedRow(submission, String(outcome), doubt) : judgedRow(submission, result);
    const lacksPort = row.verdict !== "passed" && PORT_IN_USE.test(JSON.stringify(outcome));
    const reason = lacksPort ? "a port was in use" : row.doubt && "the machine was overloaded";
    return {
      row,
      result,
      rerunReason: obstacle === null ? reason : null,
      firmFaults: lacksPort ? [] : firmFaults,
    };
  }

  #record(submission: Submission, { row, result }: Attempt): void {
    this.#rows.set(submission, this.#files.addReport(submission.reportFolder, row, result));
    this.#files.update(this.#result());
    const detail = {
      passed: "",
      failed: ` (${[...row.codes, ...row.rules].join(", ")})`,
      "not judged": `. ${row.summary}`,
    };
    const count = `[${this.#rows.size}/${this.#submissions.length}]`;
    const warning = row.doubt === null ? "" : ` [In doubt: ${row.doubt}]`;
    this.#options.onProgress(`${count} ${row.submission}: ${row.verdict}${detail[row.verdict]}${warning}`);
  }

  #runLab({ name, path, reportFolder }: Submission): Promise<LabChildEnd> {
    const { template, out, flags, waitTimeoutMs, signal } = this.#options;
    return runLabChild({
      // Use the form `--flag=value`, so that a value may begin with a hyphen.
      flags: [
        `--cmd=${withSubmission(template, path)}`,
        `--name=${name}`,
        `--out=${resolve(out, reportFolder)}`,
        ...flags,
      ],
      sharesDirectory: this.#sharesDirectory,
      // This overall timeout only catches a hung lab process. Each wait inside the lab has its own timeout.
      limitMs: 300_000 + 50 * waitTimeoutMs,
      signal,
    });
  }

  #result(state = "The run has not finished"): ClassResult {
    const rows = this.#submissions.map(
      (submission) => this.#rows.get(submission) ?? unjudgedRow(submission, `${state}.`),
    );
    const missing = rows.length - this.#rows.size;
    return {
      complete: missing === 0,
      program: this.#options.template,
      flags: this.#options.flags,
      date: this.#date,
      ...totalsOf(rows),
      notes: [
        ...(missing > 0 ? [`${state}: ${missing} of ${rows.length} have no result.`] : []),
        ...this.#notes,
      ],
      submissions: rows,
    };
  }
}

function missesFirmFault(second: Attempt | null, { firmFaults }: Attempt): boolean {
  const found = new Set<string>(second && [...second.row.codes, ...second.row.rules]);
  return firmFaults.some((fault) => !found.has(fault));
}
