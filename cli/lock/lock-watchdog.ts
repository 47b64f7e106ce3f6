import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import { RaftLiteError } from "../../shared/errors.ts";
import { ProcessTree } from "../support/process-tree.ts";

/** A second process that kills the locked command when `raft-lite lock` cannot: after kill -9, SIGSTOP or CTRL+Z. */

/** Each order replaces the one before. */
export interface KillOrder {
  readonly pid: number;
  /** Milliseconds since the epoch. A duration would be too long if the sender were paused before it sends. */
  readonly at: number;
}

const MARK = "lock-watchdog";

/** Resolves when the process takes orders. It exits when this process does. */
export function startWatchdog(): Promise<ChildProcess> {
  const child = fork(import.meta.filename, [MARK], { detached: true, stdio: "ignore", execArgv: [] });
  return new Promise((resolve, reject) => {
    const fail = (why: unknown) =>
      reject(
        new RaftLiteError("no-watchdog", `could not start the process that watches the command (${why})`),
      );
    child
      .once("message", () => resolve(child))
      .on("error", fail)
      .once("exit", fail);
  });
}

function serve(): void {
  let tree: ProcessTree | undefined;
  let timer: NodeJS.Timeout | undefined;
  const kill = async (): Promise<void> => {
    await tree?.end(0);
    process.exit();
  };
  process.on("disconnect", kill);
  process.on("message", ({ pid, at }: KillOrder) => {
    tree ??= new ProcessTree(pid);
    clearTimeout(timer);
    timer = setTimeout(kill, Math.max(0, at - Date.now()));
  });
  process.send?.("ready");
}

if (process.argv[2] === MARK && process.connected) serve();
