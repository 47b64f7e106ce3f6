import { join } from "node:path";
import { Command, Option } from "commander";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { printable } from "../../shared/printable.ts";
import { EXAMPLE_TEMPLATE } from "../lab/stage/template.ts";

interface LabFlags {
  readonly cmd?: string;
  readonly edge?: boolean;
  readonly inMemory?: boolean;
  readonly patience: string;
  readonly out: string;
  readonly json?: boolean;
}

/** `raft-lite lab`: runs the course's scenarios, and judges the program that they run on. */
export function labCommand(): Command {
  return new Command("lab")
    .description(
      "run the lab's scenarios on three fresh nodes and write the report; exit code 1 when one fails",
    )
    .addOption(new Option("--edge", "on Durable Objects").conflicts("cmd"))
    .option("--out <dir>", "where report.html and report.md go", "lab-report")
    .option(
      "--cmd <template>",
      `judge another program, e.g. "${EXAMPLE_TEMPLATE}"; also {dir}, {addresses}, {named-peers}`,
    )
    .option("--in-memory", "the program need not keep anything over a restart")
    .option("--patience <seconds>", "how long the program gets at least to elect, commit or catch up", "12")
    .option("--json", "print the result as JSON")
    .action(runFlags);
}

async function runFlags({
  cmd,
  edge = false,
  inMemory = false,
  patience,
  out,
  json,
}: LabFlags): Promise<void> {
  if (out === "") throw usageError("--out is empty");
  const patienceMs = 1000 * wholeNumber("--patience", patience, 1, 600);
  // Loaded now, so that the other commands start without it.
  const { runLab } = await import("../lab/run-lab.ts");
  const { failureParts } = await import("../lab/report/blocks.ts");
  // The report is written also when the output is no longer read, as by `head`.
  process.stdout.on("error", () => undefined);
  const result = await runLab(
    { template: cmd, isEdge: edge, isInMemory: inMemory, patienceMs, out },
    (scenario, number) => {
      if (json || scenario.result === "not run") return;
      const lines = [...scenario.sentences, ...failureParts(scenario.failure).map((part) => part.join(": "))];
      print([`${number}. ${scenario.title}: ${scenario.result}`, ...lines.map((line) => `   ${line}`), ""]);
    },
  );
  const report = `The report: ${join(out, "report.html")} and ${join(out, "report.md")}`;
  print(json ? [JSON.stringify(result)] : [...result.notes, result.summary, report]);
  process.exitCode = result.ok ? 0 : 1;
}

function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.map(printable).join("\n")}\n`);
}
