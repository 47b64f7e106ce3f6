import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { usageError } from "../../shared/config/usage-error.ts";

/** Quotes around a path, or around its first part, as in `"/data"/A`. */
const QUOTED = /^(?:"(.*)"|'(.*)'|[“‘](.*)[”’])([\\/].*)?$/s;
const HOME = process.platform === "win32" ? /^~(?=[\\/]|$)/ : /^~(?=\/|$)/;

/** Replaces a leading `~` with the home directory, as a shell does. */
export function withHome(path: string): string {
  return path.replace(HOME, () => homedir());
}

/**
 * Throws a usage error for a path that was written for a shell, but that no shell has read, as in an environment file. It
 * would name a directory called `~` or `"` below the working directory. `name` is the flag, variable or option.
 */
export function checkPath(name: string, path: string): void {
  const parts = QUOTED.exec(path)?.slice(1);
  if (parts === undefined && !HOME.test(path)) return;
  const problem = parts ? "still has its quotes" : "begins with a ~ that no shell has expanded";
  const meant = withHome(parts?.join("") ?? path);
  // A node may already have stored its data there.
  const literal = existsSync(path) ? `, or ./${path} for the one that exists in the working directory` : "";
  throw usageError(`${name}: the path ${path} ${problem}; use ${meant || "a path without quotes"}${literal}`);
}
