import { spawnSync } from "node:child_process";
import { accessSync, constants } from "node:fs";
import { delimiter, resolve } from "node:path";

/** Debian omits these from the PATH of users other than root. */
const SYSTEM_DIRECTORIES = ["/usr/sbin", "/sbin"];

/**
 * Returns the full path of the first of these programs that is installed, or null. A name may be an absolute path.
 *
 * This is the only way that a test may look for an outside program. The CI gate lists the programs that it installs in
 * TEST_TOOLS, and no other is found then. So a missing install step fails even on a machine that has the program.
 */
export function findTool(...names: readonly string[]): string | null {
  const declared = process.env.TEST_TOOLS?.split(" ");
  const directories = [...(process.env.PATH ?? "").split(delimiter), ...SYSTEM_DIRECTORIES];
  const extensions = process.platform === "win32" ? ["", ".exe"] : [""];
  const files = names
    .filter((name) => declared?.includes(name) ?? true)
    .flatMap((name) => extensions.map((extension) => name + extension));
  const paths = files.flatMap((file) => directories.map((directory) => resolve(directory, file)));
  return paths.find(isProgram) ?? null;
}

/** Whether the program is installed and, given `trial` arguments, succeeds with them on this machine. */
export function hasTool(name: string, trial?: readonly string[]): boolean {
  const path = findTool(name);
  return path !== null && (trial === undefined || spawnSync(path, trial).status === 0);
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
