import { existsSync, readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import type { Arguments } from "./arguments.ts";
import { parseArguments, UsageError, usage } from "./arguments.ts";
import { checkCoverage, checkObjectCoverage } from "./checkers/coverage.ts";
import { Recordings } from "./checkers/recordings.ts";
import { runSeeds } from "./pool.ts";
import type { SeedResult } from "./run-seed.ts";
import { runScenario, runSeed } from "./run-seed.ts";
import { evidenceLine, objectLines, seedLines, totalsTable } from "./summary.ts";
import type { HistoryFigures } from "./workloads/store/figures.ts";

/**
 * The entry point of `npm run sim`. The last two lines of output count the passed and the failed seeds. Returns exit code 1
 * if any seed failed.
 */
async function main(args: readonly string[]): Promise<number> {
  let parsed: Arguments;
  try {
    parsed = parseArguments(args, availableParallelism());
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    console.error(`sim: ${error.message}\n${usage}`);
    return 2;
  }
  const { first, count, jobs, trace, traceDirectory, objects = false } = parsed;
  const totals = new Map<string, number>();
  const histories: HistoryFigures[] = [];
  let failed = 0;
  const take = (result: SeedResult) => {
    console.log(objects ? objectLines(result) : seedLines(result));
    for (const [what, times] of result.counts) totals.set(what, (totals.get(what) ?? 0) + times);
    histories.push(result.figures);
    if (result.failure !== null) failed++;
  };
  if (traceDirectory !== undefined && existsSync(traceDirectory) && readdirSync(traceDirectory).length > 0) {
    console.error(`sim: --trace: ${traceDirectory} is not empty`);
    return 2;
  }
  const recordings = traceDirectory === undefined ? undefined : new Recordings(first);
  const options = { trace: (line: string) => console.log(line), recordings };
  if (trace) take(await (objects ? runScenario("object", first, options) : runSeed(first, options)));
  else await runSeeds(first, count, jobs, take, objects);

  if (traceDirectory !== undefined) await recordings?.write(traceDirectory);

  console.log(`\nin all:\n${totalsTable(totals)}`);
  if (!objects) console.log(`\n${evidenceLine(histories)}`);
  const coverage = objects ? checkObjectCoverage(totals, count) : checkCoverage(totals, histories);
  console.log(`\n${coverage.text}`);
  console.log(`\nseeds passed: ${count - failed}\nseeds failed: ${failed}`);
  return failed > 0 || coverage.failed ? 1 : 0;
}

process.exitCode = await main(process.argv.slice(2));
