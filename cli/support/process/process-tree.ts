import type { ChildProcess } from "node:child_process";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { killWindowsTree } from "./windows-processes.ts";

interface ListedProcess {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

const POLL_EVERY_MS = 50;
const KILLED_WITHIN_MS = 5000;

/**
 * A detached child process and its descendants. On Linux these are the child's session and its descendants' sessions; on
 * other Unixes its process group; on Windows whatever `taskkill` finds while the child lives.
 */
export class ProcessTree {
  readonly #root: number;
  readonly #sessions: Set<number>;
  #groups: Set<number> | undefined;

  constructor(root: number) {
    this.#root = root;
    this.#sessions = new Set([root]);
  }

  /**
   * Forwards a signal to the child's process group, as a terminal does. Not needed on Windows, where the child shares this
   * process's console and signals.
   */
  pass(signal: NodeJS.Signals): void {
    if (process.platform !== "win32") send(-this.#root, signal);
  }

  /**
   * Signals the process groups of all descendants, because launchers such as `timeout` create their own groups. The groups
   * are looked up once, at the first call. Not for Windows.
   */
  signalGroups(signal: NodeJS.Signals): void {
    this.#groups ??= new Set([this.#root, ...this.#members().map(({ group }) => group)]);
    for (const group of this.#groups) send(-group, signal);
  }

  /** SIGTERM, and SIGKILL after `graceMs`; Windows kills at once. Resolves with whether all processes have ended. */
  async end(graceMs: number): Promise<boolean> {
    if (process.platform === "win32" && send(this.#root, 0)) await killWindowsTree(this.#root);
    const killAt = performance.now() + graceMs;
    let isAlive = this.#signal(graceMs > 0 ? "SIGTERM" : "SIGKILL");
    while (isAlive && performance.now() < killAt + KILLED_WITHIN_MS) {
      await sleep(POLL_EVERY_MS);
      isAlive = this.#signal(performance.now() < killAt ? 0 : "SIGKILL");
    }
    return !isAlive;
  }

  /** Signals all processes of the tree, and returns whether there were any. */
  #signal(signal: NodeJS.Signals | 0): boolean {
    if (process.platform === "linux")
      return this.#members().filter(({ pid }) => send(pid, signal)).length > 0;
    return process.platform === "win32" ? send(this.#root, 0) : send(-this.#root, signal);
  }

  #members(): ListedProcess[] {
    const all = process.platform === "linux" ? readdirSync("/proc").flatMap(listed) : listedByPs();
    for (;;) {
      const known = this.#sessions.size;
      const pids = new Set(all.filter(({ session }) => this.#sessions.has(session)).map(({ pid }) => pid));
      for (const { parent, session } of all) if (pids.has(parent)) this.#sessions.add(session);
      if (this.#sessions.size === known) return all.filter(({ pid }) => pids.has(pid));
    }
  }
}

/** Reads a process's entry in /proc (proc_pid_stat(5)). Returns an empty list if the process has exited. */
function listed(name: string): ListedProcess[] {
  if (!/^\d+$/.test(name)) return [];
  try {
    const stat = readFileSync(`/proc/${name}/stat`, "latin1");
    const [state, parent, group, session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // A process that is just ending shows no session.
    if (state === "Z" || !(Number(session) > 0)) return [];
    return [{ pid: Number(name), parent: Number(parent), group: Number(group), session: Number(session) }];
  } catch {
    return [];
  }
}

/** Lists processes with `ps`. POSIX `ps` does not show sessions, so each process group is treated as a session. */
function listedByPs(): ListedProcess[] {
  const { stdout } = spawnSync("ps", ["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid="]);
  return String(stdout)
    .split("\n")
    .flatMap((row) => {
      const [pid, parent, group] = row.trim().split(/\s+/).map(Number);
      return pid && parent && group ? { pid, parent, group, session: group } : [];
    });
}

/** Sends a signal, and returns whether the process exists. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Resolves with a child's exit code or signal, as text for display. */
export function endOf(child: ChildProcess): Promise<string> {
  return new Promise((resolve) => {
    child.on("exit", (code, signal) => resolve(signal ?? `exit code ${code}`));
    child.on("error", (error) => resolve(error.message));
  });
}
