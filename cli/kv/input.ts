import { createReadStream, fstatSync } from "node:fs";
import { isatty } from "node:tty";
import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";

const REASONS = new Map<string | undefined, string>([
  ["ENOENT", "no such file"],
  ["EISDIR", "it is a directory"],
  ["EACCES", "permission denied"],
]);

export function inputName(file: string): string {
  return file === "-" ? "standard input" : file;
}

/** Reads a file, or standard input for `-`. Returns null if the input exceeds `maxBytes`. */
export async function readInput(file: string, maxBytes: number): Promise<Uint8Array<ArrayBuffer> | null> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of inputParts(file)) {
    size += chunk.length;
    if (size > maxBytes) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Yields the bytes of a file, or of standard input for `-`. */
export async function* inputParts(file: string): AsyncGenerator<Buffer, void> {
  if (file === "") throw usageError("the file name is empty");
  if (file === "-" && isatty(0))
    throw usageError("standard input is a terminal; pipe in the data or specify a file");
  try {
    yield* file === "-" || file === "/dev/stdin" ? stdin() : createReadStream(file);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const advice = code === "ENOENT" && file.startsWith("@") ? "; write the file's name without @" : "";
    const reason = (REASONS.get(code) ?? message) + advice;
    throw new RaftLiteError("file-unreadable", `cannot read ${inputName(file)}: ${reason}`, { cause });
  }
}

/**
 * Returns standard input. If that is a directory, returns a file stream, so that reading fails. `process.stdin` would treat
 * the directory as an empty file.
 */
function stdin(): AsyncIterable<Buffer> {
  return fstatSync(0).isDirectory() ? createReadStream("", { fd: 0 }) : process.stdin;
}
