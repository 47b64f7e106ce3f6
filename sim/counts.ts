/** Counts how many times each type of event occurred. */
export class Counts {
  readonly #counts = new Map<string, number>();

  add(what: string): void {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + 1);
  }

  get(what: string): number {
    return this.#counts.get(what) ?? 0;
  }

  /** @internal Returns only the counts of `names`, under new names. */
  select(names: readonly string[], rename: (what: string) => string): Counts {
    const selected = new Counts();
    for (const what of names) for (let n = this.get(what); n > 0; n--) selected.add(rename(what));
    return selected;
  }

  /** Returns the counts, sorted by name. */
  entries(): [what: string, times: number][] {
    return [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
  }
}
