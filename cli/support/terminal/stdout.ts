import { constants, openSync, writeSync } from "node:fs";
import { Writable } from "node:stream";

export interface Stdout extends Writable {
  readonly isTTY?: boolean;
  readonly rows?: number;
  readonly columns?: number;
}

/**
 * Paths for reopening the terminal. The first is stdout itself (Linux), which fails if another user owns the terminal. The
 * second is the controlling terminal.
 */
const TERMINAL_PATHS = ["/proc/self/fd/1", "/dev/tty"];
const RETRY_MS = 20;

/**
 * Returns stdout as a stream that does not block the event loop. Except on Windows, Node writes to a terminal synchronously
 * ("A note on process I/O" in its manual), so CTRL+S would freeze the Raft node. To avoid that, the terminal is reopened in
 * non-blocking mode. If reopening fails, CTRL+S does freeze the node, and the cluster continues without it.
 */
export function openStdout(): Stdout {
  if (!process.stdout.isTTY || process.platform === "win32") return process.stdout;
  for (const path of TERMINAL_PATHS) {
    try {
      return new TerminalStream(
        openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY),
      );
    } catch {
      // Try the next path.
    }
  }
  return process.stdout;
}

class TerminalStream extends Writable {
  readonly isTTY = true;
  readonly #fd: number;

  constructor(fd: number) {
    super();
    this.#fd = fd;
  }

  get rows(): number {
    return process.stdout.rows;
  }

  get columns(): number {
    return process.stdout.columns;
  }

  override _write(bytes: Buffer, encoding: BufferEncoding, done: (error?: Error) => void): void {
    let written = 0;
    try {
      while (written < bytes.length) written += writeSync(this.#fd, bytes, written);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") done(error as Error);
      else setTimeout(() => this._write(bytes.subarray(written), encoding, done), RETRY_MS).unref();
      return;
    }
    done();
  }
}
