/** The names of the rules, which docs/internals/recording-format.md explains. The simulator uses the same names. */
export type Rule =
  | "recording-chain"
  | "recording-is-consistent"
  | "election-safety"
  | "elected-by-majority"
  | "one-vote-per-term"
  | "vote-is-durable"
  | "monotonic-term"
  | "boot-is-fresh"
  | "one-cluster"
  | "leader-append-only"
  | "log-matching"
  | "leader-completeness"
  | "state-machine-safety"
  | "committed-never-changes"
  | "committed-on-quorum"
  | "own-term-commit"
  | "within-the-log"
  | "acknowledgement-is-durable"
  | "durable-survives-restart"
  | "monotonic-commit"
  | "monotonic-applied"
  | "applied-follows-commit"
  | "read-follows-applied";

/** A file number and a line number, packed into one number. */
export type Where = number & { readonly flavor?: "where" };

/** The multiplier for the file number in a `Where`. It exceeds the number of lines that a node writes into one file. */
const linesPerFile = 2 ** 28;

export function whereOf(file: number, line: number): Where {
  return file * linesPerFile + line;
}

/** The file and line of a `Where`. Lines count from 1. */
export function placeOfWhere(where: Where): { readonly file: number; readonly line: number } {
  return { file: Math.floor(where / linesPerFile), line: where % linesPerFile };
}

/** A violation of a rule, with the records that prove the violation. */
interface RawFinding {
  readonly rule: Rule;
  readonly message: string;
  readonly records: readonly Where[];
}

/**
 * Findings beyond this number are counted, but not shown. The first ones are enough to see what went wrong, and showing a
 * finding requires reading its lines from the files again.
 */
const maxKept = 20;

export class Findings {
  readonly kept: RawFinding[] = [];
  count = 0;

  /** Adds a finding. Duplicates in `records` are dropped. */
  add(rule: Rule, message: string, ...records: Where[]): void {
    this.count++;
    if (this.kept.length < maxKept) this.kept.push({ rule, message, records: [...new Set(records)] });
  }
}
