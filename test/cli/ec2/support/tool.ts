import { spawnSync } from "node:child_process";
import { hasTool } from "../../../support/process/find-tool.ts";

export interface ToolRun {
  readonly status: number | null;
  /** The tool's stdout and stderr. */
  readonly output: string;
}

/** Whether systemd-analyze has `--offline` and `--recursive-errors`. Ubuntu 22.04's has neither. */
export function canAnalyzeUnits(): boolean {
  if (!hasTool("systemd-analyze")) return false;
  const { output } = runTool("systemd-analyze", ["--version"]);
  return Number(/^systemd (\d+)/.exec(output)?.[1]) >= 250;
}

export function runTool(tool: string, args: readonly string[]): ToolRun {
  const { status, stdout, stderr } = spawnSync(tool, args, { encoding: "utf8" });
  return { status, output: `${stdout}${stderr}` };
}
