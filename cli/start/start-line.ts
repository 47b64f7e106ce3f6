import { resolve, sep } from "node:path";
import type { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import type { Changes } from "../node/node-line.ts";
import { changedFlags } from "../node/node-line.ts";
import { commandLine, isNpmStart, quoted, shellDirectory } from "../support/terminal/shell-text.ts";

/** Reconstructs how the user ran `start`: directly, or through `npm start`, which forwards only the flags after `--`. */

/** Returns the shell command that reruns the current `raft-lite start` with changed flags (see `startLine`). */
export type StartLine = (changes: Changes) => string;

/** Returns the shell command that reruns `raft-lite start`, with `changes` applied to its flags. */
export function startLine(start: Command, changes: Changes): string {
  const flags = changedFlags(start, changes);
  if (!isNpmStart()) return commandLine(["start", ...flags]);
  const isInside = `${shellDirectory()}${sep}`.startsWith(`${process.cwd()}${sep}`);
  // Use npm.cmd on Windows, because PowerShell strips the -- from the arguments of npm.ps1.
  const npm = process.platform === "win32" ? "npm.cmd" : "npm";
  const words = [...(isInside ? [] : ["--prefix", process.cwd()]), "start", "--", ...flags];
  return [npm, ...words.map(quoted)].join(" ");
}

/**
 * Returns a path that is valid in the user's working directory, which may differ from the package directory in which npm
 * runs scripts.
 */
export function forShell(path: string): string {
  return path === "" || shellDirectory() === process.cwd() ? path : resolve(path);
}

/**
 * Makes `start` reject flags that were given to `npm start` without `--`, and print the correct command. npm treats such a
 * flag as its own setting, and exports it as an environment variable. For `--port 9000` the variable is "true", and 9000
 * arrives as an argument.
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
    const cause = `npm treated ${kept.map(({ flag }) => flag).join(" and ")} as its own configuration`;
    const needed = kept.filter(({ value }) => value === null).length;
    // With several values, the exact command cannot be suggested, because npm's variables do not show which value belongs to
    // which flag.
    if (needed > 1 || needed !== start.args.length)
      throw usageError(`${cause}; pass the same flags after ${startLine(start, {})}`);
    const changes = Object.fromEntries(kept.map(({ flag, value }) => [flag, value ?? start.args[0]!]));
    throw usageError(`${cause}. Run: ${startLine(start, changes)}`);
  });
}
