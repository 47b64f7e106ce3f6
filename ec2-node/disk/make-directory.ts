import { mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Makes a directory and its missing parents, by default for this user alone. Returns the topmost one that it made, or undefined
 * if all existed. `mkdirSync` with `recursive` does not do: with Node 24.21 it never returned where the file system refuses a
 * new name with ENOENT, as /proc does.
 */
export function makeDirectory(directory: string, mode = 0o700): string | undefined {
  const outcome = make(directory, mode);
  if (outcome === "made") return directory;
  if (outcome === "there") return undefined;
  const parent = dirname(directory);
  if (parent === directory) throw outcome;
  const top = makeDirectory(parent, mode);
  const second = make(directory, mode);
  if (second instanceof Error) {
    // Windows says ENOENT also where the parent is a file.
    throw statSync(parent).isDirectory() ? second : Object.assign(second, { code: "ENOTDIR" });
  }
  return top ?? (second === "made" ? directory : undefined);
}

/** Returns the error if a parent is missing. Throws all other errors. */
function make(directory: string, mode: number): "made" | "there" | Error {
  try {
    mkdirSync(directory, { mode });
    return "made";
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Several nodes that start at the same time may make their common parent at the same time.
    if (code === "EEXIST") return "there";
    if (code === "ENOENT") return error as Error;
    throw error;
  }
}
