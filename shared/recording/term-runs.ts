import type { LogIndex, Term } from "../raft/types.ts";
import type { RecordedRun } from "./records.ts";

/** A range of the log whose entries have one term; both ends included. */
export interface Stretch {
  readonly term: Term;
  readonly first: LogIndex;
  readonly last: LogIndex;
}

/**
 * A run of entries of one term, linked to the previous run. Runs are immutable, so copies of a log share them. `jump` points
 * to an earlier run, so that any run is found in logarithmic time (Myers, "An applicative random-access stack", 1983).
 *
 * This is a class so that it has its own hidden class in V8. Object literals share their hidden class, and V8 may replace
 * it. Code that reads a long-lived run with the old hidden class would then be deoptimised repeatedly.
 */
class LinkedTermRun {
  readonly first: LogIndex;
  readonly term: Term;
  readonly before: LinkedTermRun | null;
  readonly jump: LinkedTermRun | null;
  /** The number of earlier runs. */
  readonly depth: number;

  constructor(before: LinkedTermRun | null, first: LogIndex, term: Term) {
    this.first = first;
    this.term = term;
    this.before = before;
    this.depth = before === null ? 0 : before.depth + 1;
    const far = before?.jump;
    const isEven =
      before != null && far != null && before.depth - far.depth === far.depth - (far.jump?.depth ?? 0);
    this.jump = isEven ? far.jump : before;
  }
}

/** The terms of the log entries from index `first` to `last`, stored as runs of entries with the same term. */
export class TermRuns {
  #newest: LinkedTermRun | null = null;
  /** The first entry whose term is known. */
  first: LogIndex;
  last: LogIndex;

  /** The terms of entries before the first run are unknown. If `runs` is empty, all terms up to `last` are unknown. */
  constructor(runs: readonly RecordedRun[], last: LogIndex) {
    for (const [first, term] of runs) this.#newest = new LinkedTermRun(this.#newest, first, term);
    this.first = runs[0]?.[0] ?? last + 1;
    this.last = last;
  }

  get lastTerm(): Term {
    return this.#newest?.term ?? 0;
  }

  /**
   * Returns a copy in constant time. The verifier copies the log's terms at every election, so copying each run would take
   * quadratic time on a recording with very many elections.
   */
  copy(): TermRuns {
    const copy = new TermRuns([], this.last);
    copy.#newest = this.#newest;
    copy.first = this.first;
    return copy;
  }

  /** The newest runs, oldest first. */
  newest(count: number): RecordedRun[] {
    const runs: RecordedRun[] = [];
    for (let run = this.#newest; run !== null && runs.length < count; run = run.before) {
      runs.push([run.first, run.term]);
    }
    return runs.reverse();
  }

  /** Adds entries of one term at the end. */
  append(term: Term, last: LogIndex): void {
    if (this.#newest?.term !== term) this.#newest = new LinkedTermRun(this.#newest, this.last + 1, term);
    this.last = last;
  }

  /** Removes the entry at `from` and all after it. */
  truncate(from: LogIndex): void {
    if (from > this.last) return;
    this.#newest = this.#runAt(from - 1);
    this.last = from - 1;
    this.first = Math.min(this.first, from);
  }

  /** Returns the entry's term, or undefined if the term is unknown or the entry does not exist. */
  termAt(index: LogIndex): Term | undefined {
    if (index < this.first || index > this.last) return undefined;
    return this.#runAt(index)?.term;
  }

  /** The known terms of the entries from `from` to `to`, in order. */
  stretches(from: LogIndex, to: LogIndex): readonly Stretch[] {
    const stretches: Stretch[] = [];
    const first = Math.max(from, this.first);
    let last = Math.min(to, this.last);
    for (let run = this.#runAt(last); run !== null && first <= last; run = run.before) {
      stretches.push({ term: run.term, first: Math.max(first, run.first), last });
      last = run.first - 1;
    }
    return stretches.reverse();
  }

  /** The run that holds `index`; null when `index` is before the first run. */
  #runAt(index: LogIndex): LinkedTermRun | null {
    let run = this.#newest;
    while (run !== null && run.first > index) {
      run = run.jump !== null && run.jump.first > index ? run.jump : run.before;
    }
    return run;
  }
}
