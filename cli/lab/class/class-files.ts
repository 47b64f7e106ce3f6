import { existsSync, readdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeDirectory } from "../../../ec2-node/disk/make-directory.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { LabResult } from "../cluster/result.ts";
import { writeReport } from "../report/files.ts";
import { classCsv } from "./class-csv.ts";
import { overviewHtml, unjudgedHtml } from "./class-pages.ts";
import type { ClassResult, ClassRow } from "./class-result.ts";

export const CSV_FILE = "class.csv";
export const OVERVIEW_FILE = "index.html";
/**
 * The file that lists a run's report folders, one per line and percent-encoded. The next run uses it to remove those reports
 * without touching other files.
 */
export const REPORT_LIST = ".raft-lite-reports";
const REPORT_FILES = ["report.html", "report.md", "result.json"];

/** The files that `lab --each` writes below `--out`. */
export class ClassFiles {
  readonly #out: string;

  constructor(out: string) {
    this.#out = out;
  }

  /**
   * Removes an earlier run's reports, and writes this run's initial results table. Throws at once if the table cannot be
   * written.
   */
  begin(folders: readonly string[], result: ClassResult): void {
    try {
      makeDirectory(this.#out);
      this.#writeCsv(CSV_FILE, result);
      this.#writeOverview(result);
      const list = join(this.#out, REPORT_LIST);
      const listed = existsSync(list) ? readFileSync(list, "utf8").split("\n") : [];
      for (const folder of readdirSync(this.#out)) {
        if (folders.includes(folder) || listed.includes(encodeURIComponent(folder))) this.#clear(folder);
      }
      writeFileSync(list, folders.map((folder) => encodeURIComponent(folder.toWellFormed())).join("\n"));
    } catch (cause) {
      throw this.#unwritable(cause);
    }
  }

  /** Saves the results so far. */
  update(result: ClassResult): void {
    try {
      this.#writeOverview(result);
      this.#writeCsv(CSV_FILE, result);
    } catch {
      // A spreadsheet may have locked the file. `finish` reports the error if it persists.
    }
  }

  /**
   * Writes the final results. If a spreadsheet has locked the table, writes it under another name, and throws an error with
   * that name.
   */
  finish(result: ClassResult): void {
    const spare = `class-${result.date.replace(/\D/g, "").slice(0, 14)}.csv`;
    try {
      this.#writeOverview(result);
      this.#writeCsv(CSV_FILE, result);
    } catch (cause) {
      try {
        this.#writeCsv(spare, result);
      } catch {
        throw this.#unwritable(cause);
      }
      throw this.#unwritable(cause, `the results of this run were saved to ${join(this.#out, spare)}`);
    }
  }

  /** Writes a submission's result.json, or a fallback report if its lab had no result. Returns the row with the report's path. */
  addReport(folder: string, row: ClassRow, result: LabResult | null): ClassRow {
    const directory = join(this.#out, folder);
    try {
      if (result === null) {
        this.#clear(folder);
        makeDirectory(directory);
        writeFileSync(join(directory, "report.html"), unjudgedHtml(row));
      } else {
        // The doubt may be news to the lab that wrote the report, or a rerun may have replaced that report.
        if (result.doubt !== null) writeReport(directory, result);
        writeFileSync(join(directory, "result.json"), `${JSON.stringify(result)}\n`);
      }
      return { ...row, report: `${folder}/report.html` };
    } catch {
      // Ignore the error: the table still has the verdict and its reason.
      return row;
    }
  }

  #writeCsv(name: string, { submissions }: ClassResult): void {
    writeFileSync(join(this.#out, name), classCsv(submissions));
  }

  #writeOverview(result: ClassResult): void {
    writeFileSync(join(this.#out, OVERVIEW_FILE), overviewHtml(result));
  }

  #clear(folder: string): void {
    const directory = join(this.#out, folder);
    for (const file of REPORT_FILES.map((name) => join(directory, name))) if (existsSync(file)) rmSync(file);
    try {
      rmdirSync(directory);
    } catch {
      // The folder contains the teacher's own files, or does not exist.
    }
  }

  #unwritable(cause: unknown, advice?: string): RaftLiteError {
    const { code, message, path = this.#out } = cause as NodeJS.ErrnoException;
    const closing = path.endsWith(CSV_FILE) ? "close it if a spreadsheet has it open, or " : "";
    return new RaftLiteError(
      "report-unwritable",
      `cannot write ${path} (${code ?? message}): ${advice ?? `${closing}use --out to choose another directory`}`,
      { cause },
    );
  }
}
