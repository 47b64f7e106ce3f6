import { existsSync, mkdtempSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { makeDataDirectory } from "../../ec2-node/disk/data-directory.ts";
import { RaftLiteError } from "../../shared/errors.ts";

/**
 * Runs `work`, which creates the temporary `path` and finally renames it. Removes `path` if it still exists after the work,
 * or when the process exits.
 */
export function withUnfinished<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  rmSync(path, { recursive: true, force: true });
  return withTemporary(path, work);
}

/** Runs `work` in a new temporary directory, which is then removed. A failed system call is blamed on that directory. */
export async function inScratchDirectory<Result>(
  work: (directory: string) => Promise<Result>,
): Promise<Result> {
  try {
    const directory = mkdtempSync(join(tmpdir(), "raft-lite-"));
    return await withTemporary(directory, () => work(directory));
  } catch (cause) {
    const { code, syscall } = cause as NodeJS.ErrnoException;
    if (syscall === undefined && code !== "storage-full") throw cause;
    const message = `cannot write temporary files in ${tmpdir()} (${code}); set TMPDIR to another directory`;
    throw new RaftLiteError("output-not-written", message, { cause });
  }
}

/** Runs `work`, and removes `path` afterwards or when the process exits. */
function withTemporary<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  return thenRemove(work, () => rmSync(path, { recursive: true, force: true }));
}

/**
 * Runs work that fills a data directory. Directories created for the work are removed afterwards or at exit, if they are
 * empty.
 */
export function withDataDirectory<Result>(directory: string, work: () => Promise<Result>): Promise<Result> {
  const missing: string[] = [];
  for (let path = resolve(directory); !existsSync(path) && path !== dirname(path); path = dirname(path))
    missing.push(path);
  makeDataDirectory(directory);
  return thenRemove(work, () => {
    for (const path of missing) rmdirSync(path);
  });
}

async function thenRemove<Result>(work: () => Promise<Result>, remove: () => void): Promise<Result> {
  using _ = removedAfterUse(remove);
  return await work();
}

/** Calls `remove` when the result is disposed, or when the process exits. */
export function removedAfterUse(remove: () => void): Disposable {
  const tryToRemove = () => {
    try {
      remove();
    } catch {
      // Removal fails if a directory is not empty, or on Windows if a database is still open. The next run removes the
      // leftovers.
    }
  };
  // Prepend the listener, so that the innermost cleanup runs first at exit: a directory can be removed only after its
  // temporary files.
  process.prependOnceListener("exit", tryToRemove);
  return {
    [Symbol.dispose]() {
      tryToRemove();
      process.off("exit", tryToRemove);
    },
  };
}
