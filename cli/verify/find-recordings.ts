import { createReadStream } from "node:fs";
import { readdir, realpath, stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { RaftLiteError } from "../../shared/errors.ts";
import type { RecordingFile } from "../../shared/recording/read-recording.ts";
import { parseSegmentFileName } from "../../shared/recording/segment-name.ts";

/**
 * The maximum depth of the directory search. Recordings are nested in node directories, which are inside a cluster's
 * directory.
 */
const MAX_DEPTH = 5;
const CHUNK_BYTES = 1 << 18;

/**
 * Finds the flight recording files in `paths`, without duplicates. A path may be a file, a directory of recordings, or a
 * parent directory. Throws `recording-not-found` or `recording-unreadable`. Reading a returned file may throw
 * `recording-unreadable`, or `recording-gone` if the file has been removed meanwhile.
 */
export async function findRecordings(paths: readonly string[]): Promise<RecordingFile[]> {
  const files = new Map<string, RecordingFile>();
  for (const path of paths) {
    const found = await filesOf(path);
    if (found.length === 0) throw notFound(path);
    for (const file of found) {
      const name = parseSegmentFileName(basename(file));
      if (name === null) throw notFound(path);
      files.set(await realpath(file), { ...name, path: file, read: () => bytesOf(file) });
    }
  }
  return [...files.values()];
}

async function filesOf(path: string): Promise<string[]> {
  try {
    const found = await stat(path);
    if (found.isDirectory()) return await filesIn(path, 0);
    // Reject pipes and devices, because reading them may never end.
    if (!found.isFile()) throw new Error("not a file or directory");
    return [path];
  } catch (error) {
    throw unreadable(path, error);
  }
}

async function filesIn(directory: string, depth: number): Promise<string[]> {
  const found: string[] = [];
  const entries = await readdir(directory, { withFileTypes: true }).catch((error: unknown) => {
    throw unreadable(directory, error);
  });
  for (const entry of entries) {
    const path = join(directory, entry.name);
    if (entry.isDirectory() && depth < MAX_DEPTH) found.push(...(await filesIn(path, depth + 1)));
    else if (entry.isFile() && parseSegmentFileName(entry.name) !== null) found.push(path);
  }
  return found;
}

async function* bytesOf(path: string): AsyncIterable<Uint8Array> {
  try {
    yield* createReadStream(path, { highWaterMark: CHUNK_BYTES }) as AsyncIterable<Uint8Array>;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw unreadable(path, error);
    const message = `${path} was removed before it could be read`;
    throw new RaftLiteError("recording-gone", message, { details: { path } });
  }
}

function notFound(path: string): RaftLiteError {
  return new RaftLiteError(
    "recording-not-found",
    `no recording found in ${path}; specify a node's data directory, the --trace directory, or a parent of either`,
    { details: { path } },
  );
}

function unreadable(path: string, error: unknown): RaftLiteError {
  if (error instanceof RaftLiteError) return error;
  const { code, message } = error as NodeJS.ErrnoException;
  const problem = code === "ENOENT" ? "no such file or directory" : (code ?? message);
  return new RaftLiteError("recording-unreadable", `cannot read ${path}: ${problem}`, {
    details: { path },
    cause: error,
  });
}
