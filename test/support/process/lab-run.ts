import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { LabResult } from "../../../cli/lab/cluster/result.ts";
import { WITHHELD_PASS } from "../../../cli/lab/failures/load-doubt.ts";
import type { Sandbox } from "./sandbox.ts";

/**
 * `raft-lite lab --json`, with its exit code, its failure and its two reports. Concurrent tests load the machine, so a
 * pass that the lab withheld only for that reason is returned as a pass, with its `doubt`.
 */
export async function labRun(sandbox: Sandbox, ...words: string[]) {
  const running = sandbox.raftLite("lab", ["lab", "--json", ...words]);
  const { code } = await running.ended(170_000);
  const result = JSON.parse(running.stdout) as LabResult;
  const read = (name: string) => readFileSync(join(sandbox.directory, "lab-report", name), "utf8");
  const failure = result.scenarios.find((scenario) => scenario.failure !== null)?.failure;
  const run = { ...result, code, failure, html: read("report.html"), markdown: read("report.md") };
  if (code !== 3 || !result.summary.endsWith(WITHHELD_PASS)) return run;
  const summary = result.summary.slice(0, -WITHHELD_PASS.length);
  return { ...run, ok: true, verdict: "passed" as const, code: 0, summary };
}
