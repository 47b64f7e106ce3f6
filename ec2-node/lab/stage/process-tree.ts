import type { ChildProcess, SpawnOptions } from "node:child_process";
import { spawn, spawnSync } from "node:child_process";
import { createInterface } from "node:readline";

export const HAS_SIGNALS: boolean = process.platform !== "win32";

/** Runs the line `$0`. A second process reads a pipe of the lab, and ends the whole group when the lab has died. */
const GUARDED = '(read _ <&3; kill -9 0) >/dev/null 2>&1 & exec sh -c "$0" 3<&-';

/** A command line that a shell runs, with all processes that it starts. */
export class ProcessTree {
  /** Resolves with the exit code or signal of the command, for people. */
  readonly ended: Promise<string>;
  readonly #process: ChildProcess;
  #groups: readonly number[] | null = null;

  constructor(line: string, options: Pick<SpawnOptions, "cwd" | "env">, onLine: (line: string) => void) {
    this.#process = HAS_SIGNALS
      ? spawn("sh", ["-c", GUARDED, line], {
          ...options,
          detached: true,
          stdio: ["pipe", "pipe", "pipe", "pipe"],
        })
      : spawn(line, { ...options, shell: true });
    for (const input of [this.#process.stdout, this.#process.stderr]) {
      if (input) createInterface({ input }).on("line", onLine);
    }
    this.ended = new Promise((resolve) => {
      this.#process.on("exit", (code, signal) => resolve(signal ?? `exit code ${code}`));
      this.#process.on("error", (error) => resolve(error.message));
    });
  }

  signal(signal: "SIGKILL" | "SIGSTOP" | "SIGCONT"): void {
    const { pid } = this.#process;
    if (pid === undefined) return;
    if (!HAS_SIGNALS) {
      spawnSync("taskkill", ["/pid", String(pid), "/t", "/f"]);
      return;
    }
    this.#groups ??= groupsBelow(pid);
    for (const group of this.#groups) {
      try {
        process.kill(-group, signal);
      } catch {
        // All of its processes have ended.
      }
    }
  }
}

/** The process groups of a group's leader and its descendants. Launchers such as `timeout` make groups of their own. */
function groupsBelow(leader: number): number[] {
  const { stdout } = spawnSync("ps", ["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid="], {
    encoding: "utf8",
  });
  const rows = (stdout ?? "").split("\n").map((row) => row.trim().split(/\s+/).map(Number));
  const groups = new Map([[leader, leader]]);
  for (const known of groups.keys()) {
    for (const [pid, parent, group] of rows) if (parent === known && pid && group) groups.set(pid, group);
  }
  return [...new Set(groups.values())];
}
