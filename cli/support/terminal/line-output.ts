import type { Writable } from "node:stream";

const NO_SPACE: readonly unknown[] = ["ENOSPC", "EDQUOT", "EFBIG"];

/**
 * Writes lines to stdout without waiting for the reader, because logging must never block a node. Lines for a slow reader
 * are buffered up to a limit. Beyond that they are dropped, and their count is printed later. Lines are lost while the disk
 * is full. After any other write error, such as EPIPE, all lines are dropped.
 */
export class LineOutput {
  readonly #stream: Writable;
  readonly #limit: number;
  readonly #dropNotice: (lines: number) => string;
  #dropped = 0;
  #closed = false;

  constructor(stream: Writable, limit: number, dropNotice: (lines: number) => string) {
    this.#stream = stream;
    this.#limit = limit;
    this.#dropNotice = dropNotice;
    stream.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (!NO_SPACE.includes(code)) this.#closed = true;
    });
  }

  write(line: string): void {
    if (this.#closed) return;
    if (this.#stream.writableLength > this.#limit) {
      this.#dropped++;
      return;
    }
    if (this.#dropped > 0) {
      this.#stream.write(`${this.#dropNotice(this.#dropped)}\n`);
      this.#dropped = 0;
    }
    this.#stream.write(`${line}\n`);
  }

  /** Resolves when all is written, the reader has gone, or `withinMs` have passed. */
  flush(withinMs: number): Promise<void> {
    if (this.#closed || this.#stream.writableLength === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const timeout = setTimeout(resolve, withinMs);
      const done = () => {
        clearTimeout(timeout);
        resolve();
      };
      this.#stream.once("error", done);
      this.#stream.write("", done);
    });
  }
}
