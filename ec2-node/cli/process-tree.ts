import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

interface Listed {
  readonly pid: number;
  readonly parent: number;
  readonly session: number;
}

const LOOK_EVERY_MS = 50;
const KILLED_WITHIN_MS = 5000;

/**
 * A child that leads a session of its own (`detached`), and what it has started. On Linux that is its session and the sessions
 * of its descendants; on other Unixes its process group; on Windows what `taskkill` finds while the child lives.
 */
export class ProcessTree {
  readonly #root: number;
  readonly #sessions: Set<number>;

  constructor(root: number) {
    this.#root = root;
    this.#sessions = new Set([root]);
  }

  /** To the child's process group, as a terminal does. On Windows the child shares this process's console, and its signals. */
  pass(signal: NodeJS.Signals): void {
    if (process.platform !== "win32") send(-this.#root, signal);
  }

  /** SIGTERM, and SIGKILL after `graceMs`. Resolves with whether all processes have ended. */
  async end(graceMs: number): Promise<boolean> {
    const killAt = performance.now() + graceMs;
    let isAlive = this.#signal(graceMs > 0 ? "SIGTERM" : "SIGKILL");
    while (isAlive && performance.now() < killAt + KILLED_WITHIN_MS) {
      await sleep(LOOK_EVERY_MS);
      isAlive = this.#signal(performance.now() < killAt ? 0 : "SIGKILL");
    }
    return !isAlive;
  }

  /** Returns whether there was any process. */
  #signal(signal: NodeJS.Signals | 0): boolean {
    if (process.platform === "linux") return this.#members().filter((pid) => send(pid, signal)).length > 0;
    if (process.platform !== "win32") return send(-this.#root, signal);
    if (!send(this.#root, 0)) return false;
    if (signal !== 0) spawnSync("taskkill", ["/pid", String(this.#root), "/t", "/f"]);
    return true;
  }

  #members(): number[] {
    const all = readdirSync("/proc").flatMap(listed);
    for (;;) {
      const known = this.#sessions.size;
      const pids = new Set(all.filter(({ session }) => this.#sessions.has(session)).map(({ pid }) => pid));
      for (const { parent, session } of all) if (pids.has(parent)) this.#sessions.add(session);
      if (this.#sessions.size === known) return [...pids];
    }
  }
}

/** See proc_pid_stat(5). Empty for a process that has ended. */
function listed(name: string): Listed[] {
  if (!/^\d+$/.test(name)) return [];
  try {
    const stat = readFileSync(`/proc/${name}/stat`, "latin1");
    const [state, parent, , session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // A process that is just ending shows no session.
    if (state === "Z" || !(Number(session) > 0)) return [];
    return [{ pid: Number(name), parent: Number(parent), session: Number(session) }];
  } catch {
    return [];
  }
}

/** Returns whether the process is there. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}
