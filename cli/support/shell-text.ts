import { existsSync, realpathSync } from "node:fs";
import { delimiter, dirname, join, relative, win32 } from "node:path";

/** Lines that users paste into a shell: a POSIX one, or on Windows cmd.exe and, where one text can serve both, PowerShell. */

/** A command line that runs this program with these arguments. */
export function commandLine(args: readonly string[]): string {
  return [program(), ...args.map(quoted)].join(" ");
}

/** One word of a command line, for this system's shell. */
export function quoted(word: string): string {
  return process.platform === "win32" ? quotedForWindows(word) : quotedForPosix(word);
}

/** The line that removes a directory with all that is in it. */
export function removalLine(directory: string, platform = process.platform): string {
  if (platform !== "win32") return `rm -r ${quotedForPosix(directory.replace(/^-/, "./-"))}`;
  // rmdir takes what follows a slash for a switch.
  const path = win32.normalize(directory);
  const line = `rmdir /s /q ${quotedForWindows(path)}`;
  // PowerShell needs `cmd /c`. It expands $ and drops the quotes around a,b or a&b, so another directory would be removed.
  // Such names get the line that only cmd.exe runs.
  return /^[\p{L}\p{N} _.:\\-]+$/u.test(path) ? `cmd /c ${line}` : line;
}

/** The curl line of a first write. On Windows a second line follows, because PowerShell cannot run the first. */
export function firstWriteLines(
  url: string,
  { caFile, raftLite }: { readonly caFile?: string | undefined; readonly raftLite?: string } = {},
  platform = process.platform,
): string[] {
  const word = platform === "win32" ? quotedForWindows : quotedForPosix;
  const trusting = (flag: string) => (caFile === undefined ? "" : ` ${flag} ${word(caFile)}`);
  const curl = `curl -X POST ${word(`${url}/command`)} -d ${word('{"cmd":"SET x=5"}')}${trusting("--cacert")}`;
  if (platform !== "win32") return [curl];
  const command = `${raftLite ?? program()} command "SET x=5" --url ${word(url)}${trusting("--ca")}`;
  return [curl, `or in PowerShell: ${command}`];
}

function quotedForPosix(word: string): string {
  // zsh expands a word that begins with =.
  return /^(?!=)[\w./:=,@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** For cmd.exe, which has only double quotes, and for the program behind it ("Parsing C command-line arguments"). */
export function quotedForWindows(word: string): string {
  if (/^(?!@)[\w./:\\@+-]+$/.test(word)) return word;
  // cmd.exe expands %NAME% also within quotes. With quotes between them, the two signs enclose no variable's name.
  if (/%.*%/s.test(word)) return word.replace(/[^%]+/g, inDoubleQuotes);
  return inDoubleQuotes(word);
}

function inDoubleQuotes(text: string): string {
  // For cmd.exe \" ends the quotes, and an operator behind it would count.
  const quote = /[&|<>^]/.test(text) ? '""' : '\\"';
  return `"${text.replace(/(\\*)"/g, `$1$1${quote}`).replace(/\\+$/, "$&$&")}"`;
}

/** `npx raft-lite` where npx finds it without asking the registry, else Node with the file that is running. */
function program(): string {
  // npx runs a link in its own cache, which may be gone when the line is pasted.
  const file = realpathSync(process.argv[1] ?? "raft-lite");
  const checkout = relative(file, join("bin", "raft-lite.js")) === "";
  const installed = existsSync(join("node_modules", ".bin", "raft-lite"));
  return checkout || installed ? "npx raft-lite" : `${node()} ${quoted(file)}`;
}

/** PowerShell takes a line that begins with a quote for a text, as with "C:\Program Files\nodejs\node.exe". */
function node(): string {
  const path = quoted(process.execPath);
  const searched = (process.env.PATH ?? "").split(delimiter);
  const isFound = searched.some((directory) => relative(directory, dirname(process.execPath)) === "");
  return path.startsWith('"') && isFound ? "node" : path;
}
