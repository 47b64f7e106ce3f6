import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { PaperRule } from "../../../cli/lab/report/figure-2.ts";
import { FIGURE_2 } from "../../../cli/lab/report/figure-2.ts";
import { BROKEN_RULES, WHOLE_PAPER } from "../../cli/lab/students/broken-rules.ts";
import type { Edit, Student } from "../../cli/lab/students/programs.ts";
import { FURTHER_STUDENTS, sourceOf } from "../../cli/lab/students/programs.ts";
import { labRun } from "./lab-run.ts";
import type { Sandbox } from "./sandbox.ts";

export type Run = Awaited<ReturnType<typeof labRun>>;

export const rounds = { repeats: Number(process.env.LAB_ROUNDS ?? 1) - 1 };
export const RULES = Object.entries<PaperRule>(FIGURE_2).map(([name, rule]) => ({
  ...rule,
  name,
  edits: BROKEN_RULES[name as keyof typeof FIGURE_2],
}));

/** Returns the source of a correct program after these edits. */
export function editedProgram(status: Student["status"], edits: readonly Edit[]): string {
  return sourceOf({ ...FURTHER_STUDENTS[0]!, peers: "urls", status }, false, [...WHOLE_PAPER, ...edits]);
}

/** Runs the lab on a correct program after these edits. */
export function judge(
  sandbox: Sandbox,
  status: Student["status"],
  edits: readonly Edit[],
  ...words: string[]
): Promise<Run> {
  const file = join(sandbox.directory, "node.py");
  writeFileSync(file, editedProgram(status, edits));
  return labRun(
    sandbox,
    "--cmd",
    `cd {dir} && python3 '${file}' --id {id} --port {port} --peers {peers}`,
    ...words,
  );
}

/** Checks that the lab failed the program for a Raft violation. A mere Python exception from the edit would prove nothing. */
export function expectCaught({ verdict, summary, markdown }: Run): void {
  expect(verdict, summary).toBe("failed");
  expect(markdown).not.toMatch(/(Name|Type|Syntax|Indentation|Attribute)Error/);
}
