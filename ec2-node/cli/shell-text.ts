import { existsSync, realpathSync } from "node:fs";
import { join } from "node:path";

/** A command line that runs this program with these arguments when it is pasted into a shell. */
export function commandLine(args: readonly string[]): string {
  return [...program(), ...args.map(quoted)].join(" ");
}

/** One word of a command line, for this system's shell. */
export function quoted(word: string): string {
  if (process.platform === "win32") return quotedForWindows(word);
  return /^[A-Za-z0-9_./:=,@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * For cmd.exe, which has only double quotes.
 * @internal for tests
 */
export function quotedForWindows(word: string): string {
  if (/^[A-Za-z0-9_./:\\@+-]+$/.test(word)) return word;
  return `"${word.replace(/(\\*)"/g, '$1$1\\"').replace(/\\+$/, "$&$&")}"`;
}

/** `npx raft-lite` where npx finds it without asking the registry, else Node with the file that is running. */
function program(): string[] {
  // npx runs a link in its own cache, which may be gone when the line is pasted.
  const file = realpathSync(process.argv[1] ?? "raft-lite");
  const checkout = file === join(process.cwd(), "bin", "raft-lite.js");
  const installed = existsSync(join("node_modules", ".bin", "raft-lite"));
  return checkout || installed ? ["npx", "raft-lite"] : [quoted(process.execPath), quoted(file)];
}
