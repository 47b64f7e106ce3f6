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
  /** Syncs the output, if it is redirected to a file. */
  finish(): Promise<void>;
}

const STDIN = 0;
const STDOUT = 1;

/**
 * Opens standard input or a named pipe, or returns null if `file` is neither. Waits for a named pipe's writer. Throws a
 * usage error for a terminal.
 */
export function openInputPipe(file: string): InputPipe | null {
  if (!isStandard(file, "stdin", STDIN)) {
    const fd = openNamedPipe(file, "r");
    return fd === null ? null : { name: file, stream: new Socket({ fd, writable: false }) };
  }
  if (isatty(STDIN)) throw usageError("standard input is a terminal; pipe in a backup or specify a file");
  return { name: "standard input", stream: process.stdin };
}

/**
 * Opens standard output or a named pipe, or returns null if `file` is neither. Waits for a named pipe's reader. Throws a
 * usage error for a terminal.
 */
export function openOutputPipe(file: string): OutputPipe | null {
  if (!isStandard(file, "stdout", STDOUT)) {
    const fd = openNamedPipe(file, "w");
    return fd === null ? null : outputPipe(file, new Socket({ fd, readable: false }));
  }
  if (isatty(STDOUT)) throw usageError("standard output is a terminal; redirect it or specify a file");
  if (!fstatSync(STDOUT).isFile()) return outputPipe("standard output", process.stdout);
  // Use a file stream, because `process.stdout` does not detect a partial write to a full disk.
  const stream = createWriteStream("", { fd: STDOUT, autoClose: false });
  return outputPipe("standard output", stream, async () => fsyncSync(STDOUT));
}

/** Whether `file` is standard input or a named pipe. Does not open it. */
export function isReadOnce(file: string): boolean {
  return isStandard(file, "stdin", STDIN) || isNamedPipe(file);
}

function isNamedPipe(file: string): boolean {
  try {
    return statSync(file).isFIFO();
  } catch {
    // The caller treats the path as a regular file, and reports the error.
    return false;
  }
}

function outputPipe(name: string, stream: Writable, finish = () => Promise.resolve()): OutputPipe {
  // Ignore the event: the failed write's callback reports the error.
  stream.on("error", () => undefined);
  const write = (bytes: Uint8Array) =>
    new Promise<void>((resolve, reject) =>
      stream.write(bytes, (error) => (error ? reject(error) : resolve())),
    );
  return { name, write, finish };
}

/**
 * Whether `file` names a standard stream, such as /dev/stdin. Callers then use the existing file descriptor, because opening
 * the path fails if the stream is a socket.
 */
function isStandard(file: string, device: string, fd: number): boolean {
  return ["-", `/dev/${device}`, `/dev/fd/${fd}`, `/proc/self/fd/${fd}`].includes(file);
}

/**
 * Opens a named pipe, or returns null for any other file. The open blocks until the pipe's other end is opened. It is
 * synchronous, because an asynchronous open would block in Node's thread pool, and keep the process from exiting on a
 * signal.
 */
function openNamedPipe(file: string, flags: "r" | "w"): number | null {
  if (!isNamedPipe(file)) return null;
  try {
    return openSync(file, flags);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new RaftLiteError("pipe-unusable", `cannot open the pipe ${file} (${code})`, { cause });
  }
}
