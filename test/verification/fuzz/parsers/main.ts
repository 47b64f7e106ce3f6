import { parseArgs } from "node:util";
import { isMainThread, Worker, workerData } from "node:worker_threads";
import { testSeed } from "../../../../scripts/test-seed.ts";
import { isCount } from "../../../../shared/util/json.ts";
import { fuzzParser, PARSERS, replayLine } from "./parsers.ts";

/**
 * `npm run fuzz`. The parsers run in a worker thread, so that an input that causes a hang or exhausts memory can still be
 * reported.
 */

/**
 * The processor time after which an input counts as hung. Wall time is unsuitable, because a low-priority thread may be
 * starved.
 */
const HANGS_AFTER_MS = 30_000;
/** The wall-time limit, for a hang that uses no processor time. */
const STALLS_AFTER_MS = 600_000;

const text = { type: "string" } as const;
const { values } = parseArgs({ options: { count: text, seed: text, parser: text, input: text } });
const [total, seed, first] = [
  Number(values.count ?? 1e6),
  Number(values.seed ?? testSeed()),
  Number(values.input ?? 0),
];
const chosen = PARSERS.filter(({ name }) => name === (values.parser ?? name));

if (chosen.length === 0 || ![total, seed, first].every(isCount)) {
  const names = PARSERS.map(({ name }) => name).join("|");
  console.error(`usage: npm run fuzz -- [--count N] [--seed S] [--parser ${names}] [--input I]`);
  process.exitCode = 2;
} else if (isMainThread) supervise();
else await fuzzAll(workerData as Uint32Array);

function supervise(): void {
  // The numbers of the current parser and input, shared with the worker thread.
  const place = new Uint32Array(new SharedArrayBuffer(8));
  const fail = (why: unknown): void => {
    console.error(`${why}\nReplay: ${replayLine(chosen[place[0]!]!, seed, place[1]!)}`);
    process.exit(1);
  };
  const resourceLimits = { maxOldGenerationSizeMb: 512 };
  new Worker(import.meta.filename, { argv: process.argv.slice(2), workerData: place, resourceLimits })
    .on("error", fail)
    .on("exit", (code) => {
      process.exitCode = code;
    });
  let before = "";
  let moved = { usage: process.cpuUsage(), at: performance.now() };
  setInterval(() => {
    if (place.join() !== before) moved = { usage: process.cpuUsage(), at: performance.now() };
    before = place.join();
    const { user, system } = process.cpuUsage(moved.usage);
    if (user + system > 1000 * HANGS_AFTER_MS || performance.now() - moved.at > STALLS_AFTER_MS)
      fail("The parser hangs");
  }, 1000).unref();
}

async function fuzzAll(place: Uint32Array): Promise<void> {
  const isReplay = values.input !== undefined;
  // Disable stack traces: most inputs are rejected, and a stack trace costs more than the parsing.
  if (!isReplay) Error.stackTraceLimit = 0;
  for (const [at, parser] of chosen.entries()) {
    const count = isReplay ? 1 : chosen.length === 1 ? total : Math.ceil((total * parser.percent) / 100);
    const startedAt = performance.now();
    try {
      const accepted = await fuzzParser(parser, {
        seed,
        first,
        count,
        onInput: (input) => place.set([at, input]),
      });
      const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
      console.log(`${parser.name}: ${count} inputs, ${accepted} accepted, ${seconds} s`);
    } catch (error) {
      console.error(isReplay ? error : (error as Error).message);
      process.exitCode = 1;
    }
  }
}
