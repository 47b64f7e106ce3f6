import type { KeyRecord } from "../memory/key-record.ts";
import type { RowState } from "../tables/key-row.ts";

/** A key from memory or from the table. */
export type FoundKey = KeyRecord | RowState;

/**
 * The number of lookups per call of `step`, which take about a millisecond. A step blocks the thread, so it is kept short:
 * three nodes may share that thread.
 */
const LOOKUPS_PER_STEP = 50;

/**
 * Finds the first key under each prefix that an entry will delete, in steps before the entry is applied. No other entry is
 * applied meanwhile, so the results stay valid.
 */
export class DeletionLookups {
  readonly revision: number;
  readonly #prefixes: readonly string[];
  readonly #find: (prefixes: readonly string[]) => readonly (FoundKey | null)[];
  readonly #found = new Map<string, FoundKey | null>();
  #next = 0;

  /** `revision` is the index of the entry that deletes the prefixes. */
  constructor(
    revision: number,
    prefixes: readonly string[],
    find: (prefixes: readonly string[]) => readonly (FoundKey | null)[],
  ) {
    this.revision = revision;
    this.#prefixes = prefixes;
    this.#find = find;
  }

  /** Looks up the next batch of prefixes. Returns whether all prefixes have been looked up. */
  step(): boolean {
    const prefixes = this.#prefixes.slice(this.#next, this.#next + LOOKUPS_PER_STEP);
    const found = this.#find(prefixes);
    for (const [at, prefix] of prefixes.entries()) this.#found.set(prefix, found[at]!);
    this.#next += prefixes.length;
    return this.#next === this.#prefixes.length;
  }

  /** Returns the first key under `prefix`, null if there is none, or undefined if the prefix was not looked up. */
  get(prefix: string): FoundKey | null | undefined {
    return this.#found.get(prefix);
  }
}
