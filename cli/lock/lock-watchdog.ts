import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import { RaftLiteError } from "../../shared/errors.ts";
import { packageModule } from "../package-files.ts";

/** A second process that kills the locked command when `raft-lite lock` cannot: after kill -9, SIGSTOP or CTRL+Z. */

/** Tells the watchdog when to kill a process. Each order replaces the previous one. */
export interface KillOrder {
  readonly pid: number;
  /** The deadline, in epoch milliseconds. A relative time would end too late if the sender were paused before sending. */
  readonly at: number;
}

/** Starts the watchdog, and resolves when it is ready for orders. The watchdog exits with this process. */
export function startWatchdog(): Promise<ChildProcess> {
  const child = fork(packageModule("cli/lock/watchdog-main"), {
    detached: true,
    stdio: "ignore",
    execArgv: [],
  });
  return new Promise((resolve, reject) => {
    const fail = (why: unknown) =>
      reject(
        new RaftLiteError("no-watchdog", `failed to start the watchdog process for the command (${why})`),
      );
    child
      .once("message", () => resolve(child))
      .on("error", fail)
      .once("exit", fail);
  });
}
