import { mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Creates a directory and its missing parents, by default with access for the current user only. Returns the topmost
 * directory that was created, or undefined if all existed. `mkdirSync` with `recursive` is avoided: in Node 24.21 it hangs
 * if the file system refuses a new name with ENOENT, as /proc does.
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
    // Windows also reports ENOENT if the parent is a file, so that case is converted to ENOTDIR.
    throw statSync(parent).isDirectory() ? second : Object.assign(second, { code: "ENOTDIR" });
  }
  return top ?? (second === "made" ? directory : undefined);
}

/** Creates one directory. If its parent is missing, the error is returned. Other errors are thrown. */
function make(directory: string, mode: number): "made" | "there" | Error {
  try {
    mkdirSync(directory, { mode });
    return "made";
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // An existing directory is not an error, because nodes that start together may race to create their common parent.
    if (code === "EEXIST") return "there";
    if (code === "ENOENT") return error as Error;
    throw error;
  }
}
