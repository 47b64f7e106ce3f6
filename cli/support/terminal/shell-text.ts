import { existsSync, realpathSync } from "node:fs";
import { delimiter, dirname, join, relative, win32 } from "node:path";

/**
 * Builds commands for users to paste into a shell. On Windows they are written for cmd.exe, and also work in PowerShell if
 * possible. Elsewhere they are written for a POSIX shell.
 */

const NPX = "npx raft-lite";
const BIN = join("bin", "raft-lite.js");

/** A command line that runs this program with these arguments. */
export function commandLine(args: readonly string[]): string {
  return [program(), ...args.map(quoted)].join(" ");
}

/** Quotes one argument for this system's shell. */
export function quoted(word: string): string {
  return process.platform === "win32" ? quotedForWindows(word) : quotedForPosix(word);
}

/** Returns the shell command that removes a directory recursively. */
export function removalLine(directory: string, platform = process.platform): string {
  if (platform !== "win32") return `rm -r ${quotedForPosix(directory.replace(/^-/, "./-"))}`;
  // Use backslashes, because rmdir reads a forward slash as the start of a switch.
  const path = win32.normalize(directory);
  const line = `rmdir /s /q ${quotedForWindows(path)}`;
  // The `cmd /c` prefix makes the command work in PowerShell too. Omit it if the path has special characters, because
  // PowerShell expands $ and drops the quotes around a,b or a&b, and would remove the wrong directory.
  return /^[\p{L}\p{N} _.:\\-]+$/u.test(path) ? `cmd /c ${line}` : line;
}

/**
 * Returns a curl command for the user's first write. On Windows, adds an alternative for PowerShell, which cannot run that
 * curl command.
 */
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
  // Also quote a word that begins with =, because zsh would expand it.
  return /^(?!=)[\w./:=,@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * Quotes a word for cmd.exe, which has only double quotes, and for the program that it runs ("Parsing C command-line
 * arguments").
 */
export function quotedForWindows(word: string): string {
  if (/^(?!@)[\w./:\\@+-]+$/.test(word)) return word;
  // cmd.exe expands %NAME% even inside quotes. Quoting each part between the percent signs prevents that.
  if (/%.*%/s.test(word)) return word.replace(/[^%]+/g, inDoubleQuotes);
  return inDoubleQuotes(word);
}

function inDoubleQuotes(text: string): string {
  // Choose how to escape a quote. cmd.exe treats \" as the end of the quoted text, and would execute a later & or |. So use
  // "" if the text has such an operator.
  const quote = /[&|<>^]/.test(text) ? '""' : '\\"';
  return `"${text.replace(/(\\*)"/g, `$1$1${quote}`).replace(/\\+$/, "$&$&")}"`;
}

/** Returns the user's working directory. Under `npm start`, the process itself runs in the package's directory. */
export function shellDirectory(): string {
  return (isNpmStart() && process.env.INIT_CWD) || process.cwd();
}

/** Whether this process, or the `start` that runs it, was started by `npm start` in a checkout. */
export function isNpmStart(): boolean {
  return process.env.npm_lifecycle_event === "start" && process.env.npm_package_name === "raft-lite";
}

/**
 * Returns a phrase that says in which directory a suggested command must be run on another machine, or "" if any directory
 * will do.
 */
export function whereItRuns(): string {
  return program() === NPX ? ", in a checkout or a project with raft-lite installed" : "";
}

/** Returns the shortest command that runs this program from the user's shell. Uses npx only if npx would not download anything. */
function program(): string {
  // Resolve links: npx runs a link in its cache, which may be gone by the time the line is pasted.
  const file = realPath(process.argv[1] ?? "raft-lite");
  if (isOnPath(file)) return "raft-lite";
  const local = [BIN, join("node_modules", "raft-lite", BIN)].map((path) => join(shellDirectory(), path));
  return local.some((path) => realPath(path) === file) ? NPX : `${node()} ${quoted(file)}`;
}

/** Whether the user's shell finds this file as `raft-lite`, as it does after a global install. */
function isOnPath(file: string): boolean {
  // Ignore the node_modules/.bin directories, which npm and npx add only to their child's PATH.
  const searched = (process.env.PATH ?? "").split(delimiter).filter((path) => !path.includes("node_modules"));
  const found = searched.find((directory) => existsSync(join(directory, "raft-lite")));
  if (found === undefined) return false;
  // On Windows, look in the node_modules of that directory, because npm installs wrapper scripts there instead of a symbolic
  // link.
  const target = process.platform === "win32" ? join("node_modules", "raft-lite", BIN) : "raft-lite";
  return realPath(join(found, target)) === file;
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : path;
}

/**
 * Returns the command for Node. Prefers `node` to a quoted path, because PowerShell reads a line that begins with a quote as
 * a string.
 */
function node(): string {
  const path = quoted(process.execPath);
  const searched = (process.env.PATH ?? "").split(delimiter);
  const isFound = searched.some((directory) => relative(directory, dirname(process.execPath)) === "");
  return path.startsWith('"') && isFound ? "node" : path;
}
