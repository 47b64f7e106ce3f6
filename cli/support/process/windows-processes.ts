import { spawn } from "node:child_process";
import { once } from "node:events";
import { statSync } from "node:fs";
import { delimiter, extname, resolve } from "node:path";
import { finished } from "node:stream/promises";
import { quotedForWindows } from "../terminal/shell-text.ts";
import { wineProcessTree } from "./wine-process-tree.ts";

/** Process helpers for Windows, which has no process groups or signals, and runs batch files only through cmd.exe. */

const READ_WITHIN_MS = 100;

/**
 * Kills a running process and its descendants. It is asynchronous, because taskkill takes some tenths of a second. Never
 * pass the id of an exited process, because Windows soon reuses process ids.
 */
export async function killWindowsTree(root: number): Promise<void> {
  const { hasFailed } = await run("taskkill", "/pid", String(root), "/t", "/f");
  if (!hasFailed || /\/t\b/i.test((await run("taskkill", "/?")).output)) return;
  // Find the descendants with wmic, because Wine's taskkill has no /t option.
  const { output } = await run("wmic", "process", "get", "ParentProcessId,ProcessId");
  for (const pid of wineProcessTree(root, output)) {
    try {
      process.kill(pid);
    } catch {
      // The process has already exited.
    }
  }
}

async function run(program: string, ...args: string[]): Promise<{ hasFailed: boolean; output: string }> {
  const child = spawn(program, args, { windowsHide: true, stdio: ["ignore", "pipe", "ignore"] });
  let output = "";
  // Strip zero bytes, because the output may be UTF-16.
  child.stdout.setEncoding("latin1").on("data", (text: string) => {
    output += text.replaceAll("\0", "");
  });
  const [code] = await once(child, "exit").catch(() => []);
  // Limit the wait for the output, because under Wine the desktop's process may inherit the pipe and never close it.
  await finished(child.stdout, { signal: AbortSignal.timeout(READ_WITHIN_MS) }).catch(() =>
    child.stdout.destroy(),
  );
  return { hasFailed: code !== 0, output };
}

/**
 * Returns the cmd.exe line that runs `program` if it is a batch file such as npm, which Node starts only through a shell.
 * Returns null for any other or missing program.
 */
export function batchLine(program: string, args: readonly string[], env: NodeJS.ProcessEnv): string | null {
  const directories = /[\\/]/.test(program) ? ["."] : [".", ...(env.PATH ?? "").split(delimiter)];
  const endings = [...(extname(program) === "" ? [] : [""]), ".com", ".exe", ".bat", ".cmd"];
  const file = directories
    .flatMap((directory) => endings.map((ending) => resolve(directory.replaceAll('"', ""), program + ending)))
    .find(isFile);
  if (file === undefined || !/\.(bat|cmd)$/i.test(file)) return null;
  // Reject line breaks, because cmd.exe would drop everything after them.
  if (args.some((word) => /[\r\n]/.test(word)))
    throw new Error("arguments to a batch file cannot contain line breaks");
  return [file, ...args].map(quotedForWindows).join(" ");
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
