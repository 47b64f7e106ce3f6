import { Command, Option } from "commander";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { EXIT_CODES } from "../lab/cluster/result.ts";
import { EXAMPLE_TEMPLATE } from "../lab/harness/template.ts";
import type { LabOptions } from "../lab/run-lab.ts";
import { dropVariables } from "../node/node-variables.ts";
import { isSupervised, onSupervisorGone } from "../support/process/supervision.ts";
import { print } from "../support/terminal/output.ts";
import { nodeCommand } from "./node-command.ts";

interface LabFlags extends Omit<LabOptions, "waitTimeoutMs"> {
  readonly patience: string;
  readonly json?: boolean;
  readonly each?: string;
  readonly jobs?: string;
}

const EXAMPLES = `
Examples:
  See how Raft Lite handles crashes and partitions:
    raft-lite lab

  Test your own program. The lab fills in the placeholders for each node:
    raft-lite lab --cmd "${EXAMPLE_TEMPLATE}"

  Test only leader election and replication:
    raft-lite lab --scenarios 1,2 --cmd "${EXAMPLE_TEMPLATE}"

  Grade a class with one folder per student (docs/start/class.md explains the script):
    raft-lite lab --each submissions --cmd "node examples/start-submission.mjs {submission} {dir} {id} {port} {peers}"`;

/** `raft-lite lab`: tests a Raft implementation with the scenarios of a course's lab assignment. */
export function labCommand(): Command {
  return new Command("lab")
    .summary("run the lab scenarios and write a report")
    .description(
      "run the lab scenarios on three new nodes and write a report; exits with 1 (failed) or 3 (not judged) unless they pass",
    )
    .addOption(new Option("--edge", "run the nodes as Durable Objects").conflicts("cmd"))
    .option("--out <dir>", "output directory for report.html and report.md", "lab-report")
    .option(
      "--cmd <template>",
      `test another program, e.g. "${EXAMPLE_TEMPLATE}"; other placeholders: {dir}, {addresses}, {named-peers}, {ports}`,
    )
    .addOption(
      new Option(
        "--each <dir>",
        "test each subfolder, passed to --cmd as {submission}; writes class.csv and index.html and exits with 0",
      ).conflicts(["edge", "name"]),
    )
    .option(
      "--jobs <n>",
      "with --each: number of labs to run in parallel (default: one per CPU core, at most 8)",
    )
    .option("--command-route <path>", "the program's command route, if the lab does not detect it")
    .option(
      "--scenarios <list>",
      "scenarios to run, by number, range or name, e.g. 1-8 or election,replication",
    )
    .option("--name <text>", "submission name shown in the report (default: the current folder's name)")
    .option("--in-memory", "do not require the program to persist state across restarts")
    .option(
      "--patience <seconds>",
      "how long the program may take to elect a leader, commit or catch up",
      "12",
    )
    .option("--json", "print the result as JSON")
    .addHelpText("after", EXAMPLES)
    .action(runFlags);
}

async function runFlags({ patience, json, each, jobs, ...flags }: LabFlags): Promise<void> {
  if (flags.out === "") throw usageError("--out is empty");
  if (jobs !== undefined && each === undefined) throw usageError("--jobs requires --each");
  const waitTimeoutMs = 1000 * wholeNumber("--patience", patience, 1, 600);
  const commandRoute = flags.commandRoute === undefined ? undefined : readRoute(flags.commandRoute);
  const options = { ...flags, commandRoute, waitTimeoutMs };
  // Ignore a closed stdout, as with `| head`, so that the report is still written.
  process.stdout.on("error", () => undefined);
  if (each === undefined) {
    await judgeProgram(options, json);
  } else {
    const { judgeClass } = await import("../lab/class/class-command.ts");
    await judgeClass({ each, jobs, json }, options);
  }
  // Wait for stdout to drain: the JSON may exceed the pipe's buffer, and the reader may be slow.
  await new Promise((resolve) => process.stdout.write("", resolve));
}

async function judgeProgram(options: LabOptions, json: boolean | undefined): Promise<void> {
  const { out } = options;
  if (options.cmd === undefined) dropVariables(nodeCommand(), "lab");
  // The lab's nodes are temporary and hold only its own test data.
  delete process.env.RAFT_IN_IMAGE;
  const isOfClass = isSupervised();
  // `lab --each` stops its child processes by closing their IPC channel, because on Windows a signal would kill a child
  // before it has stopped its nodes.
  onSupervisorGone(() => process.emit("SIGTERM") || process.exit(1));
  // Imported lazily, so that other commands do not load these modules.
  const { runLab } = await import("../lab/run-lab.ts");
  const { closingLines, reportLine, scenarioLines } = await import("../lab/report/terminal.ts");
  const { result, ...judgment } = await runLab(options, (scenario) => {
    if (!json && scenario.result !== "not run") print(scenarioLines(scenario));
  });
  // Tell the parent process of `lab --each` whether an overloaded machine could explain the result, so that it can rerun
  // this lab alone. The parent removes the field before it stores the result.
  const printed = isOfClass ? { ...result, ...judgment } : result;
  print(json ? [JSON.stringify(printed)] : [...closingLines(result), reportLine(out)]);
  process.exitCode = EXIT_CODES[result.verdict];
}

/**
 * Parses `--command-route`. The leading slash is optional, because Git Bash turns an argument that begins with a slash into
 * a Windows path.
 */
function readRoute(route: string): string {
  if (/^\/?[\w.~-][\w.~/-]*$/.test(route) || route === "/") return route.replace(/^\/?/, "/");
  throw usageError(
    `--command-route ${JSON.stringify(route)} is not a valid path (for example, submit or /client/command)`,
  );
}
