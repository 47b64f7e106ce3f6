import { defaultTimings } from "../../../shared/replica/defaults.ts";

/** The election timeout of test clusters. It is so long that a stall of two seconds causes no election. */
export const LONG_TIMINGS = { electionTimeoutMinMs: 2500, electionTimeoutMaxMs: 3500 };

function rangeOf({ electionTimeoutMinMs, electionTimeoutMaxMs }: typeof LONG_TIMINGS): string {
  return `${electionTimeoutMinMs}-${electionTimeoutMaxMs}`;
}

/** As MIN-MAX, for `--election-timeout` and `RAFT_ELECTION_TIMEOUT`. */
export const LONG_ELECTION_TIMEOUT = rangeOf(LONG_TIMINGS);

/** Flags for the timings that a user gets: for histories, benchmarks and tests whose subject is timing. */
export const DEFAULT_TIMING = ["--election-timeout", rangeOf(defaultTimings)];

/**
 * Adds the long election timeout to the flags of a node that has peers, unless the flags set a timing. A single node
 * cannot be deposed, and would only wait longer for its first election.
 */
export function withTiming(words: readonly string[]): readonly string[] {
  const has = (...flags: string[]) => flags.some((flag) => words.includes(flag));
  if (!has("--peers", "--join") || has("--election-timeout", "--heartbeat", "--lab-timing")) return words;
  return [...words, "--election-timeout", LONG_ELECTION_TIMEOUT];
}
