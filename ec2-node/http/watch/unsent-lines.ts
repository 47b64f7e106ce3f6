import type { StateLine } from "./state-line.ts";

/** The most bytes of long lines that may wait for their readers. */
const MAX_BYTES = 32 * 1024 * 1024;
/** Lines up to this size are not counted. A stream holds one line at most, so the limits on streams bound them. */
export const SHORT_LINE_BYTES = 16 * 1024;

/** A stream that is sending a line. */
interface LineSender {
  /** Whether the line is outdated, or its reader has taken long. */
  readonly isLagging: boolean;
  /** Closes the connection at once, and releases the line. */
  cut(): void;
}

/** Limits the memory of the lines that streams have begun to send. A line counts once, however many streams share it. */
export class UnsentLines {
  /** Oldest first. */
  readonly #holders = new Map<StateLine, Set<LineSender>>();
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(maxBytes = MAX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  /** Counts `line` until `release`. Disconnects lagging readers to make room, and returns false if that is not enough. */
  hold(line: StateLine, holder: LineSender): boolean {
    const { length } = line.chunk;
    if (length <= SHORT_LINE_BYTES) return true;
    if (!this.#holders.has(line)) {
      if (!this.#makeRoom(length)) return false;
      this.#bytes += length;
    }
    this.#holders.getOrInsertComputed(line, () => new Set()).add(holder);
    return true;
  }

  release(line: StateLine, holder: LineSender): void {
    if (line.chunk.length <= SHORT_LINE_BYTES) return;
    const holders = this.#holders.get(line);
    if (!holders?.delete(holder) || holders.size > 0) return;
    this.#holders.delete(line);
    this.#bytes -= line.chunk.length;
  }

  #makeRoom(bytes: number): boolean {
    const fits = (): boolean => this.#bytes + bytes <= this.#maxBytes;
    for (const holders of this.#holders.values()) {
      if (fits()) break;
      const all = [...holders];
      if (all.every(({ isLagging }) => isLagging)) for (const holder of all) holder.cut();
    }
    return fits();
  }
}
