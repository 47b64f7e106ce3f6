import type { LogIndex } from "../../raft/types.ts";
import type { BodyParts } from "../../storage/trimmed-entry.ts";
import { ByteReader, ByteWriter } from "../keys/bytes.ts";

/** Sorting this many locations takes a few milliseconds. */
const DEFAULT_RUN_LENGTH = 8192;

type Location = readonly [entry: LogIndex, offset: number, length: number];

/** Sorted locations as varints: entry less that of the location before, offset, length. The next one's entry is already read. */
interface Run {
  readonly reader: ByteReader;
  entry: LogIndex;
}

/**
 * Collects where values are in the log, in any order, and returns them in the order of the log. It keeps them in packed, sorted
 * runs, so a value takes about five bytes, and no step sorts more than one run.
 */
export class ValueLocations {
  readonly #runLength: number;
  readonly #runs: Run[] = [];
  #unsorted: Location[] = [];

  constructor(runLength = DEFAULT_RUN_LENGTH) {
    this.#runLength = runLength;
  }

  add(entry: LogIndex, offset: number, length: number): void {
    if (this.#unsorted.push([entry, offset, length]) === this.#runLength) this.#endRun();
  }

  /** Removes and returns the locations in the entries up to `index`. An entry whose values are all empty has no parts. */
  takeUpTo(index: LogIndex): Map<LogIndex, BodyParts> {
    if (this.#unsorted.length > 0) this.#endRun();
    const found = new Map<LogIndex, Map<number, number>>();
    for (const run of this.#runs) {
      const { reader } = run;
      while (run.entry <= index) {
        const parts = found.getOrInsertComputed(run.entry, () => new Map());
        const offset = reader.varint();
        const length = reader.varint();
        if (length > 0) parts.set(offset, length);
        run.entry += reader.atEnd ? Number.POSITIVE_INFINITY : reader.varint();
      }
    }
    return found;
  }

  #endRun(): void {
    const writer = new ByteWriter();
    let before = 0;
    for (const [entry, offset, length] of this.#unsorted.sort((a, b) => a[0] - b[0])) {
      writer.varint(entry - before);
      writer.varint(offset);
      writer.varint(length);
      before = entry;
    }
    this.#unsorted = [];
    const reader = new ByteReader(writer.finish());
    this.#runs.push({ reader, entry: reader.varint() });
  }
}
