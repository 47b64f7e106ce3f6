import { createWriteStream, fstatSync, fsyncSync, openSync, statSync } from "node:fs";
import { Socket } from "node:net";
import type { Readable, Writable } from "node:stream";
import { isatty } from "node:tty";
import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";

/** Standard input or a named pipe: a backup that can be read only once. */
export interface InputPipe {
  readonly name: string;
  readonly stream: Readable;
}

/** Standard output or a named pipe. */
export interface OutputPipe {
  readonly name: string;
  write(bytes: Uint8Array): Promise<void>;
  /** Makes what was written durable, if the shell has put a file there. */
  finish(): Promise<void>;
}

const STDIN = 0;
const STDOUT = 1;

/** null: `file` is the name of a file. Waits for the writer of a named pipe. Throws a usage error for a terminal. */
export function openInputPipe(file: string): InputPipe | null {
  if (!isStandard(file, "stdin", STDIN)) {
    const fd = openNamedPipe(file, "r");
    return fd === null ? null : { name: file, stream: new Socket({ fd, writable: false }) };
  }
  if (isatty(STDIN)) throw usageError("standard input is a terminal: pipe a backup into it, or name a file");
  return { name: "standard input", stream: process.stdin };
}

/** null: `file` is the name of a file. Waits for the reader of a named pipe. Throws a usage error for a terminal. */
export function openOutputPipe(file: string): OutputPipe | null {
  if (!isStandard(file, "stdout", STDOUT)) {
    const fd = openNamedPipe(file, "w");
    return fd === null ? null : outputPipe(file, new Socket({ fd, readable: false }));
  }
  if (isatty(STDOUT)) throw usageError("standard output is a terminal: redirect it, or name a file");
  if (!fstatSync(STDOUT).isFile()) return outputPipe("standard output", process.stdout);
  // `process.stdout` does not notice that a full disk has taken only a part of a write.
  const stream = createWriteStream("", { fd: STDOUT, autoClose: false });
  return outputPipe("standard output", stream, async () => fsyncSync(STDOUT));
}

function outputPipe(name: string, stream: Writable, finish = () => Promise.resolve()): OutputPipe {
  // The write that fails reports the error.
  stream.on("error", () => undefined);
  const write = (bytes: Uint8Array) =>
    new Promise<void>((resolve, reject) =>
      stream.write(bytes, (error) => (error ? reject(error) : resolve())),
    );
  return { name, write, finish };
}

/** These paths are not opened: that fails if the parent process has put a socket there. */
function isStandard(file: string, device: string, fd: number): boolean {
  return ["-", `/dev/${device}`, `/dev/fd/${fd}`, `/proc/self/fd/${fd}`].includes(file);
}

/** Blocks the process, which a signal then ends. A wait on Node's thread pool would keep it from exiting. */
function openNamedPipe(file: string, flags: "r" | "w"): number | null {
  try {
    if (!statSync(file).isFIFO()) return null;
  } catch {
    // The caller treats it as a file, and reports what is wrong.
    return null;
  }
  try {
    return openSync(file, flags);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new RaftLiteError("pipe-unusable", `cannot open the pipe ${file} (${code})`, { cause });
  }
}
