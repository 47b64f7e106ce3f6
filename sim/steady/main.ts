import { readFlags, UsageError, wholeNumber } from "../arguments.ts";
import { describeConditions, idle, loaded, silent } from "./conditions.ts";
import type { SteadyReport } from "./steady-run.ts";
import { runSteady } from "./steady-run.ts";

const usage = `usage: npm run sim:steady [-- --minutes M --rate N --seed S]
  --minutes M  virtual minutes of each run (60)
  --rate N     clients' operations a second in the loaded runs (500)
  --seed S     (0)
Runs clusters of three and of five nodes with default timings and without faults: idle, silent and loaded. Exit code 1 when
there was an election after the first, or an operation failed.`;

/** The entry point of `npm run sim:steady`. Returns the exit code. */
async function main(args: readonly string[]): Promise<number> {
  let minutes: number;
  let rate: number;
  let seed: number;
  try {
    const flags = readFlags(args, ["minutes", "rate", "seed"]);
    minutes = positive("--minutes", flags.minutes ?? "60", 24 * 60);
    rate = positive("--rate", flags.rate ?? "500", 10_000);
    seed = wholeNumber("--seed", flags.seed ?? "0", 0, 2 ** 31 - 1);
  } catch (error) {
    console.error(`sim:steady: ${(error as Error).message}\n${usage}`);
    return 2;
  }
  let isCalm = true;
  for (const conditions of [idle, silent, loaded(rate)]) {
    console.log(describeConditions(conditions));
    for (const nodes of [3, 5]) {
      const startedAt = performance.now();
      const report = await runSteady(seed, nodes, conditions, 60_000 * minutes);
      const seconds = (performance.now() - startedAt) / 1000;
      console.log(
        `  ${nodes} nodes: ${describe(report)} (${report.events} events in ${seconds.toFixed(0)} s)`,
      );
      if (report.laterElections > 0 || report.failed > 0) isCalm = false;
    }
  }
  return isCalm ? 0 : 1;
}

function describe(report: SteadyReport): string {
  const { laterElections, laterPreVotes, term, messages, exchanges, answered, failed } = report;
  const parts = [
    `${(report.virtualMs / 60_000).toFixed(1)} minutes`,
    `${laterElections} elections after the first`,
    `${laterPreVotes} pre-votes`,
    `term ${term}`,
    `${messages} messages in ${exchanges} calls`,
  ];
  if (answered + failed > 0) {
    parts.push(
      `${answered} answered, ${failed} failed, median ${report.medianMs} ms, p99 ${report.p99Ms} ms`,
    );
  }
  return parts.join(", ");
}

function positive(flag: string, text: string, most: number): number {
  const value = Number(text);
  if (text !== "" && value > 0 && value <= most) return value;
  throw new UsageError(`${flag} takes a number above 0, up to ${most}, not ${JSON.stringify(text)}`);
}

process.exitCode = await main(process.argv.slice(2));
