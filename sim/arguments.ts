import { parseArgs } from "node:util";

export interface Arguments {
  /** The seeds are `first`, `first + 1`, … */
  readonly first: number;
  readonly count: number;
  /** Whether every event is printed. True if `--seed` is given without `--seeds`. */
  readonly trace: boolean;
  /** The directory to which the nodes' recordings are written. Allowed only if a single seed is run. */
  readonly traceDirectory: string | undefined;
  /** The number of worker processes. */
  readonly jobs: number;
  /** Set by `--objects`: for each seed, only the simulation of a `defineObject` program is run. */
  readonly objects?: true;
}

/** An error in the command-line arguments. Its message is a single line. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

export const usage = `usage: npm run sim [-- --seeds N --seed S --jobs J --trace DIR --objects]
  --seeds N --seed S   runs the seeds S to S+N-1
  --seeds N            runs the seeds 0 to N-1 (100 unless given)
  --seed S             runs this one and prints everything that happens in it
  --seed S --trace DIR puts into DIR what its nodes record, for raft-lite verify
  --objects            runs a program of defineObject for each seed, and nothing else
  --jobs J             worker processes (as many as there are processors)
Seeds are whole numbers from 0 to 2147483647.`;

const maxSeeds = 2 ** 31;
const maxJobs = 256;
const defaultCount = 100;

/** Parses the simulator's command line. `processors` is the machine's number of processors. Throws UsageError. */
export function parseArguments(args: readonly string[], processors: number): Arguments {
  const objects = args.includes("--objects");
  const others = args.filter((one) => one !== "--objects");
  const { seeds, seed, jobs, trace: traceDirectory } = readFlags(others, ["seeds", "seed", "jobs", "trace"]);
  const first = seed === undefined ? 0 : wholeNumber("--seed", seed, 0, maxSeeds - 1);
  const trace = seed !== undefined && seeds === undefined;
  const count = seeds !== undefined ? wholeNumber("--seeds", seeds, 1, maxSeeds) : trace ? 1 : defaultCount;
  if (first + count > maxSeeds) {
    throw new UsageError(
      `--seeds ${count} from --seed ${first} on goes beyond the last seed, ${maxSeeds - 1}`,
    );
  }
  if (traceDirectory !== undefined && (!trace || objects || traceDirectory === "")) {
    throw new UsageError("--trace takes a directory, and goes with --seed alone");
  }
  return {
    first,
    count,
    trace,
    traceDirectory,
    ...(objects && { objects }),
    jobs: jobs === undefined ? Math.max(1, processors) : wholeNumber("--jobs", jobs, 1, maxJobs),
  };
}

/** Parses the flags in `names`, each of which takes a value. Throws UsageError for invalid arguments. */
export function readFlags<Name extends string>(
  args: readonly string[],
  names: readonly Name[],
): Partial<Record<Name, string>> {
  const options = Object.fromEntries(names.map((name) => [name, { type: "string" } as const]));
  try {
    return parseArgs({ args: [...args], options }).values as Partial<Record<Name, string>>;
  } catch (error) {
    // Keep only the first sentence of the `parseArgs` error, because the advice after it does not apply to this program.
    throw new UsageError((error as Error).message.split("\n")[0]?.split(". ")[0] ?? "wrong arguments");
  }
}

export function wholeNumber(flag: string, text: string, low: number, high: number): number {
  const value = Number(text);
  if (/^[0-9]{1,10}$/.test(text) && value >= low && value <= high) return value;
  throw new UsageError(`${flag} takes a whole number from ${low} to ${high}, not ${JSON.stringify(text)}`);
}
