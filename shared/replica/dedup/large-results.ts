/** A restart keeps this many bytes of the newest large results. It is also the most that one flush writes. */
export const MAX_STORED_BYTES = 256 << 10;

interface LargeResult {
  readonly id: string;
  /** The name of the row that holds the result if it is stored. */
  readonly row: string;
  readonly bytes: number;
  /** null if the result is only in its row, or is removed. */
  text: string | null;
  /** `new`: no flush has seen it yet. `in-memory`: it is not in storage, and never will be again. */
  state: "new" | "stored" | "in-memory" | "removed";
}

/** Reads the ids and texts of the large results in a stored row. */
type ReadResults = (row: string) => readonly (readonly [id: string, text: string])[];

const encoder = new TextEncoder();
const NOT_ASCII = /[\u0080-\uffff]/;

/**
 * Keeps the large outcomes of calls, and decides which of them are stored. Memory holds the newest ones; storage holds a
 * subset of those.
 *
 * A result is written at most once, by the first flush after its call. A row keeps all its results while one of them is among
 * the newest `MAX_STORED_BYTES`, and then loses them together. So storage holds up to twice that size.
 */
export class LargeResults {
  /** Keyed by idempotency key, oldest first. */
  readonly #results = new Map<string, LargeResult>();
  /** The results that are stored, or that the next flush may store. Oldest first. */
  #recent: LargeResult[] = [];
  /** The names of the stored rows that hold large results, even if only removed ones. */
  #rows = new Set<string>();
  readonly #read: ReadResults;
  readonly #maxBytes: number;
  #bytes = 0;
  /** Whether results or rows were added or removed since the last `selectStored`. */
  #hasChanged = false;

  constructor(maxBytes: number, read: ReadResults) {
    this.#read = read;
    this.#maxBytes = maxBytes;
  }

  get ids(): string[] {
    return [...this.#results.keys()];
  }

  /** Records that a row was found in storage with large results. `add` must follow for those that are still needed. */
  loadRow(row: string): void {
    this.#rows.add(row);
    this.#hasChanged = true;
  }

  /** Adds a result that is newer than all others. */
  add(id: string, text: string, row: string, state: "new" | "stored" = "new"): void {
    const bytes = id.length + (NOT_ASCII.test(text) ? encoder.encode(text) : text).length;
    if (bytes > this.#maxBytes) return;
    const result: LargeResult = { id, row, bytes, text, state };
    this.#results.set(id, result);
    // A result that can never be stored does not displace the stored ones.
    if (bytes <= MAX_STORED_BYTES) this.#recent.push(result);
    this.#bytes += bytes;
    this.#hasChanged = true;
    if (this.#bytes <= this.#maxBytes) return;
    for (const oldest of this.#results.keys()) {
      this.remove(oldest);
      if (this.#bytes <= this.#maxBytes) break;
    }
  }

  get(id: string): string | undefined {
    const result = this.#results.get(id);
    if (result?.text === null) this.#restore(result.row);
    return result?.text ?? undefined;
  }

  /** Whether the row holds large results after the last `selectStored`. */
  isIn(row: string): boolean {
    return this.#rows.has(row);
  }

  /** Returns the result if `selectStored` has chosen it for its row. */
  getStored(id: string): string | undefined {
    return this.#results.get(id)?.state === "stored" ? this.get(id) : undefined;
  }

  /** Drops from memory the texts that are stored. */
  dropStored(): void {
    for (const result of this.#recent) if (result.state === "stored") result.text = null;
  }

  #restore(row: string): void {
    for (const [id, text] of this.#read(row)) {
      const result = this.#results.get(id);
      if (result !== undefined) result.text ??= text;
    }
  }

  remove(id: string): void {
    const result = this.#results.get(id);
    if (result === undefined) return;
    this.#results.delete(id);
    this.#bytes -= result.bytes;
    result.state = "removed";
    result.text = null;
    this.#hasChanged = true;
  }

  clear(): void {
    for (const id of this.#results.keys()) this.remove(id);
  }

  /**
   * Decides which results are in storage after this flush, and updates their states. Returns the names of the stored rows
   * whose large results the flush must remove, including rows that were deleted since the last flush.
   */
  selectStored(): string[] {
    if (!this.#hasChanged) return [];
    this.#hasChanged = false;
    const neededRows = this.#markNewestAsStored();
    this.#keepOthersInMemory(neededRows);
    const outdated = [...this.#rows].filter((row) => !neededRows.has(row));
    this.#rows = neededRows;
    return outdated;
  }

  /** Marks the newest results that fit into `MAX_STORED_BYTES`. Returns the names of their rows. */
  #markNewestAsStored(): Set<string> {
    const rows = new Set<string>();
    let room = MAX_STORED_BYTES;
    for (const result of this.#recent.toReversed()) {
      if (result.state === "removed") continue;
      room -= result.bytes;
      if (room < 0) break;
      result.state = "stored";
      rows.add(result.row);
    }
    return rows;
  }

  /** Reduces `#recent` to the results that are stored in `neededRows`. The others stay only in memory. */
  #keepOthersInMemory(neededRows: ReadonlySet<string>): void {
    const stored: LargeResult[] = [];
    for (const result of this.#recent) {
      if (result.state === "stored" && neededRows.has(result.row)) stored.push(result);
      else if (result.state !== "removed") {
        // Reload a dropped text while its row still has it.
        if (result.text === null) this.#restore(result.row);
        result.state = "in-memory";
      }
    }
    this.#recent = stored;
  }
}
