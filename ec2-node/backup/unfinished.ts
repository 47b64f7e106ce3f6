import { rmSync } from "node:fs";

/**
 * Runs work that makes `path` and renames it at the end. If `path` is still there afterwards, or when the process
 * exits, it is removed.
 */
export async function withUnfinished<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  const remove = () => rmSync(path, { recursive: true, force: true });
  remove();
  process.once("exit", remove);
  try {
    return await work();
  } finally {
    remove();
    process.off("exit", remove);
  }
}
