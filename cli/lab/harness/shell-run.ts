import type { ChildProcess, SpawnOptions, StdioOptions } from "node:child_process";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { endOf, ProcessTree } from "../../support/process/process-tree.ts";
import { killWindowsTree } from "../../support/process/windows-processes.ts";

export const HAS_SIGNALS: boolean = process.platform !== "win32";

/**
 * A shell script that runs the command line `$0`, and kills it if the lab dies. A background process reads descriptor 3, a
 * pipe from the lab, and kills the process group when that pipe closes.
 */
const GUARDED = '(read _ <&3; kill -9 0) >/dev/null 2>&1 & exec sh -c "$0" 3<&-';

/** A command line that a shell runs, with all processes that it starts. */
export interface ShellRun {
  /** Resolves with the command's exit code or signal, as text for display. */
  readonly ended: Promise<string>;
  signal(signal: "SIGKILL" | "SIGSTOP" | "SIGCONT"): void;
}

/** Turns off Python's output buffering for pipes, and keeps RPCs between nodes away from an HTTP proxy. */
const NODE_ENVIRONMENT = {
  PYTHONUNBUFFERED: "1",
  PYTHONIOENCODING: "utf-8",
  NO_PROXY: LOCAL_HOST,
  no_proxy: LOCAL_HOST,
};

export function runNode(line: string, onLine: (line: string) => void): ShellRun {
  return runInShell(line, { env: { ...process.env, ...NODE_ENVIRONMENT } }, onLine);
}

export function runInShell(line: string, options: SpawnOptions, onLine: (line: string) => void): ShellRun {
  const stdio: StdioOptions = ["pipe", "pipe", "pipe", "pipe"];
  const child = HAS_SIGNALS
    ? spawn("sh", ["-c", GUARDED, line], { ...options, detached: true, stdio })
    : spawn(line, { ...options, shell: true });
  for (const input of [child.stdout, child.stderr]) {
    if (input) createInterface({ input }).on("line", onLine);
  }
  if (!HAS_SIGNALS) return killable(child);
  const tree = child.pid === undefined ? null : new ProcessTree(child.pid);
  return { ended: endOf(child), signal: (signal) => tree?.signalGroups(signal) };
}

/** Wraps a child process on Windows, where every signal kills. `ended` also waits until the shell's descendants are killed. */
function killable(child: ChildProcess): ShellRun {
  let killing: Promise<void> | undefined;
  return {
    ended: endOf(child).finally(() => killing),
    signal() {
      if (child.pid !== undefined && child.exitCode === null) killing ??= killWindowsTree(child.pid);
    },
  };
}
