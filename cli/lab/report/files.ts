import { appendFileSync, existsSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeDirectory } from "../../../ec2-node/disk/make-directory.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { LabResult } from "../cluster/result.ts";
import { reportBlocks } from "./blocks.ts";
import { toHtml, toMarkdown } from "./formats.ts";

/** The folder beside the report for the flight recordings of Raft Lite's own processes. */
export const RECORDINGS = "lab-recordings";

const FORMATS = [
  ["report.html", toHtml],
  ["report.md", toMarkdown],
] as const;

const draftOf = (path: string): string => `${path}.tmp`;

/** The files of the report that `out` has. */
export function reportFiles(out: string): string[] {
  return FORMATS.map(([name]) => join(out, name)).filter(
    (path) => existsSync(path) && statSync(path).isFile(),
  );
}

/** Checks before the run that the report can be written, and changes no earlier one. Throws `report-unwritable`. */
export function checkReportDirectory(out: string): void {
  inReportDirectory(out, () => {
    makeDirectory(out);
    for (const [name] of FORMATS) {
      const path = join(out, name);
      if (existsSync(path)) checkWritable(path);
      writeFileSync(draftOf(path), "");
      rmSync(draftOf(path));
    }
  });
}

function checkWritable(path: string): void {
  appendFileSync(path, "");
  // On Windows, an empty append to a directory succeeds.
  if (statSync(path).isDirectory()) throw new Error(`${path} is a directory`);
}

/** Like `checkReportDirectory`, but removes an earlier report, which could be taken for this run's. */
export function clearReport(out: string): void {
  checkReportDirectory(out);
  inReportDirectory(out, () => {
    for (const path of reportFiles(out)) rmSync(path);
  });
  clearRecordings(out);
}

export function clearRecordings(out: string): void {
  inReportDirectory(out, () => rmSync(join(out, RECORDINGS), { recursive: true, force: true }));
}

/** Writes report.html and report.md. A full disk leaves an earlier report whole. Throws `report-unwritable`. */
export function writeReport(out: string, result: LabResult): void {
  const blocks = reportBlocks(result);
  const files = FORMATS.map(([name, format]) => ({ path: join(out, name), text: format(blocks) }));
  inReportDirectory(out, () => {
    try {
      for (const { path, text } of files) writeFileSync(draftOf(path), text);
      for (const { path } of files) renameSync(draftOf(path), path);
    } finally {
      for (const { path } of files) rmSync(draftOf(path), { force: true });
    }
  });
}

function inReportDirectory(out: string, write: () => void): void {
  try {
    write();
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new RaftLiteError(
      "report-unwritable",
      `cannot write the report to ${out} (${code ?? message}): use --out to choose another directory`,
      { cause },
    );
  }
}
