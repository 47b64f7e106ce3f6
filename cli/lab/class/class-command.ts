import { join } from "node:path";
import { wholeNumber } from "../../../shared/config/numbers.ts";
import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { onStopSignals } from "../../support/process/stop-signals.ts";
import { print } from "../../support/terminal/output.ts";
import { readScenarioList } from "../evidence/scenario-list.ts";
import type { LabOptions } from "../run-lab.ts";
import { CSV_FILE, OVERVIEW_FILE } from "./class-files.ts";
import { namedFaults } from "./class-result.ts";
import { runClass } from "./run-class.ts";
import { classTemplate } from "./submission-template.ts";

export interface ClassFlags {
  readonly each: string;
  readonly jobs: string | undefined;
  readonly json: boolean | undefined;
}

const MAX_JOBS = 64;

/** `raft-lite lab --each`: grades all submissions of a class. If interrupted, writes the results so far and then throws. */
export async function judgeClass({ each, jobs, json }: ClassFlags, lab: LabOptions): Promise<void> {
  const { out, waitTimeoutMs, scenarios, commandRoute } = lab;
  if (each === "") throw usageError("--each is empty");
  if (scenarios !== undefined) readScenarioList(scenarios);
  const flags = [
    lab.inMemory && "--in-memory",
    scenarios !== undefined && `--scenarios=${scenarios}`,
    commandRoute !== undefined && `--command-route=${commandRoute}`,
    `--patience=${waitTimeoutMs / 1000}`,
  ];
  const interruption = new AbortController();
  onStopSignals(() => interruption.abort());
  process.stderr.on("error", () => undefined);
  const result = await runClass({
    directory: each,
    template: classTemplate(lab.cmd),
    out,
    jobs: jobs === undefined ? undefined : wholeNumber("--jobs", jobs, 1, MAX_JOBS),
    flags: flags.filter((flag) => typeof flag === "string"),
    waitTimeoutMs,
    signal: interruption.signal,
    onProgress: (line) => print([line], json ? process.stderr : process.stdout),
  });
  const faults = namedFaults(result)
    .map(([code, count]) => `${code} (${count})`)
    .join(", ");
  const lines = [
    "",
    result.summary,
    ...(faults === "" ? [] : [`Most frequent faults: ${faults}.`]),
    `Overview and table: ${join(out, OVERVIEW_FILE)} and ${join(out, CSV_FILE)}`,
  ];
  print(json ? [JSON.stringify(result)] : lines);
  if (!result.complete)
    throw new RaftLiteError("interrupted", "the run was interrupted, so the table is incomplete");
}
