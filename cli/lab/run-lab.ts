import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { makeDirectory } from "../../ec2-node/disk/make-directory.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { quoted } from "../support/shell-text.ts";
import { onStopSignals } from "../support/stop-signals.ts";
import { LabCluster } from "./cluster.ts";
import { openEdgeHarness } from "./harness/edge-harness.ts";
import type { LabHarness } from "./harness/harness.ts";
import { IDS } from "./harness/harness.ts";
import { openProcessHarness } from "./harness/process-harness.ts";
import type { NodePlace } from "./harness/template.ts";
import { readTemplate, templateNotes } from "./harness/template.ts";
import { Observer } from "./observer.ts";
import { reportBlocks } from "./report/blocks.ts";
import { toHtml, toMarkdown } from "./report/formats.ts";
import type { LabResult, ScenarioResult } from "./report/result.ts";
import { runScenarios } from "./run-scenarios.ts";

export interface LabOptions {
  /** The command line of a node of another program; undefined: Raft Lite's own. */
  readonly cmd?: string;
  readonly edge?: boolean;
  readonly inMemory?: boolean;
  readonly patienceMs: number;
  /** Where the report goes. */
  readonly out: string;
}

/** Below `out`: what the flight recorders of Raft Lite's own processes have written. */
const RECORDINGS = "lab-recordings";

/** Runs the lab on a fresh cluster and writes the report. Throws RaftLiteErrors when the lab itself cannot go on. */
export async function runLab(
  options: LabOptions,
  onScenario: (result: ScenarioResult, number: number) => void,
): Promise<LabResult> {
  const { cmd, edge, inMemory: isInMemory = false, out } = options;
  const commandOf = cmd === undefined ? ownCommand(out) : readTemplate(cmd);
  clearReport(out);
  const observer = new Observer(options.patienceMs);
  onStopSignals(() =>
    observer.fail(new RaftLiteError("interrupted", "the lab was interrupted, so there is no report")),
  );
  const scratch = mkdtempSync(join(tmpdir(), "raft-lite-lab-"));
  let harness: LabHarness | undefined;
  try {
    harness = await (edge
      ? openEdgeHarness(scratch, observer)
      : openProcessHarness(commandOf, scratch, observer));
    const cluster = new LabCluster(harness, observer);
    const scenarios: ScenarioResult[] = [];
    for await (const scenario of runScenarios(cluster, { isOwn: cmd === undefined, isInMemory })) {
      onScenario(scenario, scenarios.push(scenario));
    }
    const result = resultOf(options, cluster, scenarios);
    const blocks = reportBlocks(result);
    inReportDirectory(out, () => {
      writeFileSync(join(out, "report.html"), toHtml(blocks));
      writeFileSync(join(out, "report.md"), toMarkdown(blocks));
    });
    return result;
  } finally {
    for (const id of IDS) observer.forget(id);
    await harness?.close();
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
  }
}

function ownCommand(out: string): (place: NodePlace) => string {
  const program = [process.execPath, ...process.execArgv, process.argv[1] ?? ""].map(quoted).join(" ");
  const flags = readTemplate(
    `node --id {id} --host ${LOCAL_HOST} --port {port} --peers {named-peers} --data-dir {dir}`,
  );
  return (place) => `${program} ${flags(place)} --trace ${quoted(join(out, RECORDINGS, place.id))}`;
}

/** Checks before the run that the report can be written. Removes an earlier one, which could be taken for this run's. */
function clearReport(out: string): void {
  inReportDirectory(out, () => {
    makeDirectory(out);
    for (const name of ["report.html", "report.md"]) {
      writeFileSync(join(out, name), "");
      rmSync(join(out, name));
    }
    rmSync(join(out, RECORDINGS), { recursive: true, force: true });
  });
}

function inReportDirectory(out: string, write: () => void): void {
  try {
    write();
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new RaftLiteError(
      "report-unwritable",
      `cannot write the report to ${out} (${code ?? message}): name another directory with --out`,
      { cause },
    );
  }
}

function resultOf(
  { cmd, edge }: LabOptions,
  { observer, notes }: LabCluster,
  scenarios: readonly ScenarioResult[],
): LabResult {
  const failed = scenarios.find(({ failure }) => failure !== null);
  const count = (result: ScenarioResult["result"]) => scenarios.filter((one) => one.result === result).length;
  const held = `${count("held")} of ${scenarios.length} scenarios held${count("left out") > 0 ? `, ${count("left out")} left out` : ""}.`;
  return {
    ok: failed === undefined,
    program: cmd ?? `Raft Lite, three ${edge ? "Durable Objects" : "processes"}`,
    date: new Date().toISOString(),
    summary: failed === undefined ? held : `${held} "${failed.title}" failed: ${failed.failure?.evidence}`,
    notes: [...(cmd === undefined ? [] : templateNotes(cmd)), ...notes],
    leaders: [...observer.safety.leaders].map(([term, { id, atMs }]) => ({ term, node: id, atMs })),
    scenarios,
    timeline: [...observer.journal.phases],
  };
}
