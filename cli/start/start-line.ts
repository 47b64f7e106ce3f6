import { resolve, sep } from "node:path";
import type { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import type { Changes } from "../node/node-line.ts";
import { changedFlags } from "../node/node-line.ts";
import { commandLine, isNpmStart, quoted, shellDirectory } from "../support/shell-text.ts";

/** `start` as the user has typed it: by the command itself, or by `npm start`, which passes on only the flags behind `--`. */

/** `startLine` for the running command. */
export type StartLine = (changes: Changes) => string;

/** The line that runs `start` again, with these changes to its flags. */
export function startLine(start: Command, changes: Changes): string {
  const flags = changedFlags(start, changes);
  if (!isNpmStart()) return commandLine(["start", ...flags]);
  const isInside = `${shellDirectory()}${sep}`.startsWith(`${process.cwd()}${sep}`);
  // On Windows it is npm.cmd, because PowerShell takes the -- away from npm.ps1.
  const npm = process.platform === "win32" ? "npm.cmd" : "npm";
  const words = [...(isInside ? [] : ["--prefix", process.cwd()]), "start", "--", ...flags];
  return [npm, ...words.map(quoted)].join(" ");
}

/** npm runs a script in the package's directory. The paths that are printed must hold in the user's. */
export function forShell(path: string): string {
  return path === "" || shellDirectory() === process.cwd() ? path : resolve(path);
}

/**
 * Makes `start` refuse flags that were typed without `--`, and print the right line. npm keeps such a flag as a setting of its
 * own, and passes it on as a variable. Of `--port 9000` that variable is "true", and 9000 is passed on as a word.
 */
export function refuseFlagsKeptByNpm(start: Command): Command {
  const kept = start.options.flatMap(({ long, required }) => {
    const value = isNpmStart() && process.env[`npm_config_${long!.slice(2).replaceAll("-", "_")}`];
    return value
      ? [{ flag: long!, value: value === "true" ? (required ? null : true) : value } as const]
      : [];
  });
  if (kept.length === 0) return start;
  return start.allowExcessArguments().hook("preAction", () => {
    const cause = `npm has kept ${kept.map(({ flag }) => flag).join(" and ")} for itself`;
    const needed = kept.filter(({ value }) => value === null).length;
    // The variables do not tell which of several words belongs to which flag.
    if (needed > 1 || needed !== start.args.length)
      throw usageError(`${cause}: type the same flags behind ${startLine(start, {})}`);
    const changes = Object.fromEntries(kept.map(({ flag, value }) => [flag, value ?? start.args[0]!]));
    throw usageError(`${cause}. Run: ${startLine(start, changes)}`);
  });
}
