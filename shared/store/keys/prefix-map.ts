/** A map keyed by prefix. Finding all prefixes of a text takes one lookup for each distinct prefix length in the map. */
export class PrefixMap<Value> {
  readonly #values = new Map<string, Value>();
  /** The number of prefixes of each length, in code units. */
  readonly #lengths = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#values.size === 0;
  }

  get(prefix: string): Value | undefined {
    return this.#values.get(prefix);
  }

  set(prefix: string, value: Value): void {
    const { length } = prefix;
    if (!this.#values.has(prefix)) this.#lengths.set(length, (this.#lengths.get(length) ?? 0) + 1);
    this.#values.set(prefix, value);
  }

  delete(prefix: string): void {
    if (!this.#values.delete(prefix)) return;
    const { length } = prefix;
    const left = (this.#lengths.get(length) ?? 0) - 1;
    if (left > 0) this.#lengths.set(length, left);
    else this.#lengths.delete(length);
  }

  /** Calls `visit` with the value of every prefix of `text`. */
  visit(text: string, visit: (value: Value) => void): void {
    for (const length of this.#lengths.keys()) {
      // A slice that splits a surrogate pair is harmless: no prefix in the map ends that way, so the lookup finds nothing.
      const value = length <= text.length ? this.#values.get(text.slice(0, length)) : undefined;
      if (value !== undefined) visit(value);
    }
  }

  /** Whether any prefix of `text` is in the map. */
  hasPrefixOf(text: string): boolean {
    let isFound = false;
    this.visit(text, () => {
      isFound = true;
    });
    return isFound;
  }

  entries(): Iterable<[prefix: string, value: Value]> {
    return this.#values;
  }
}
