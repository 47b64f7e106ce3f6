import { existsSync, rmdirSync, rmSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { makeDataDirectory } from "../disk/data-directory.ts";

/**
 * Runs work that makes `path` and renames it at the end. If `path` is still there afterwards, or when the process
 * exits, it is removed.
 */
export function withUnfinished<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  const remove = () => rmSync(path, { recursive: true, force: true });
  remove();
  return thenRemove(work, remove);
}

/** Runs work that fills a data directory. Directories that were made for it are removed in the same way, if they are empty. */
export function withDataDirectory<Result>(directory: string, work: () => Promise<Result>): Promise<Result> {
  const missing: string[] = [];
  for (let path = resolve(directory); !existsSync(path) && path !== dirname(path); path = dirname(path))
    missing.push(path);
  makeDataDirectory(directory);
  return thenRemove(work, () => {
    try {
      for (const path of missing) rmdirSync(path);
    } catch {
      // It is not empty.
    }
  });
}

async function thenRemove<Result>(work: () => Promise<Result>, remove: () => void): Promise<Result> {
  // Inner work is cleaned up first.
  process.prependOnceListener("exit", remove);
  try {
    return await work();
  } finally {
    remove();
    process.off("exit", remove);
  }
}
