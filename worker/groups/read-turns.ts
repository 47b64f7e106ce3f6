/** Orders watched reads that take several turns, so that steady changes starve none of them. */
export class ReadTurns {
  /** The applied index at which each read has run last. */
  #indexes = new Map<string, number>();

  /** The distinct `reads` that have not run at `index`, the stalest first. All other reads are forgotten. */
  due(reads: readonly string[], index: number): string[] {
    this.#indexes = new Map(reads.map((read) => [read, this.#indexes.get(read) ?? -1]));
    return [...this.#indexes]
      .filter(([, last]) => last !== index)
      .sort(([, one], [, other]) => one - other)
      .map(([read]) => read);
  }

  record(reads: readonly string[], index: number): void {
    for (const read of reads) this.#indexes.set(read, index);
  }
}
