import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { LabResult } from "../../../cli/lab/cluster/result.ts";
import type { Sandbox } from "./sandbox.ts";

/** `raft-lite lab --json`, with its exit code, its failure and its two reports. */
export async function labRun(sandbox: Sandbox, ...words: string[]) {
  const running = sandbox.raftLite("lab", ["lab", "--json", ...words]);
  const { code } = await running.ended(170_000);
  const result = JSON.parse(running.stdout) as LabResult;
  const read = (name: string) => readFileSync(join(sandbox.directory, "lab-report", name), "utf8");
  const failure = result.scenarios.find((scenario) => scenario.failure !== null)?.failure;
  return { ...result, code, failure, html: read("report.html"), markdown: read("report.md") };
}
