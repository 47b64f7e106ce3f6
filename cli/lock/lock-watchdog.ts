import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import { RaftLiteError } from "../../shared/errors.ts";
import { packageModule } from "../package-files.ts";

/** A second process that kills the locked command when `raft-lite lock` cannot: after kill -9, SIGSTOP or CTRL+Z. */

/** Each order replaces the one before. */
export interface KillOrder {
  readonly pid: number;
  /** Milliseconds since the epoch. A duration would be too long if the sender were paused before it sends. */
  readonly at: number;
}

/** Resolves when the process takes orders. It exits when this process does. */
export function startWatchdog(): Promise<ChildProcess> {
  const child = fork(packageModule("cli/lock/watchdog-main"), {
    detached: true,
    stdio: "ignore",
    execArgv: [],
  });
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
