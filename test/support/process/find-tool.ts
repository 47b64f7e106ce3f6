import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";

/** Full path of the first of these programs that is installed; null when none is. */
export function findTool(...names: readonly string[]): string | null {
  const directories = (process.env.PATH ?? "").split(delimiter);
  const paths = names.flatMap((name) => directories.map((directory) => join(directory, name)));
  return paths.find(isProgram) ?? null;
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
