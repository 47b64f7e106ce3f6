// How the launcher's process ends.
import { readFileSync } from "node:fs";
import { constants } from "node:os";
import { isatty } from "node:tty";

/** If npm exits within this time after a SIGHUP, the hangup is taken for the cause. */
const HANGUP_MS = 1000;

/** Without a terminal, SIGHUP does not stop a node (cli/support/process/stop-signals.ts). */
export const outlastsHangup = process.platform !== "win32" && !isatty(1) && !isatty(2);

/**
 * Linux drops a signal for which process 1 has no listener. A container would then ignore a stop while its node starts. So
 * this exits with the code that shells report for the signal.
 */
export function endAtUnhandledSignals() {
  for (const signal of ["SIGINT", "SIGTERM"]) {
    process.on(
      signal,
      () => process.listenerCount(signal) === 1 && process.exit(128 + constants.signals[signal]),
    );
  }
}

/**
 * `npm start` and `npx raft-lite` put npm and a shell between the user and this process, and neither passes SIGTERM on:
 * the nodes would keep their ports after npm is killed. So npm's exit counts as a SIGTERM, unless a hangup under nohup
 * caused it.
 */
export function stopWithNpm() {
  if (process.platform !== "linux") return;
  const isNpm = (/** @type {number | undefined} */ pid) => {
    const status = processStatus(pid);
    return status !== undefined && status.state !== "Z" && /^npm /.test(status.name);
  };
  const npm = [process.ppid, processStatus(process.ppid)?.parent].find(isNpm);
  if (npm === undefined) return;
  let hungUpAt = Number.NEGATIVE_INFINITY;
  const timer = setInterval(() => {
    if (isNpm(npm)) return;
    clearInterval(timer);
    const goneAt = performance.now();
    // Node handles signals after timers.
    setImmediate(() => hungUpAt < goneAt - HANGUP_MS && process.kill(process.pid, "SIGTERM"));
  }, 100).unref();
  // The shell sends SIGHUP to the whole job. npm dies of it, because Node undoes what nohup has set.
  if (outlastsHangup) process.on("SIGHUP", () => (hungUpAt = performance.now()));
}

/**
 * Reads a process's status from proc(5), or returns undefined if it is gone. State "Z" is a zombie.
 * @param {number | undefined} pid
 */
function processStatus(pid) {
  try {
    const [, name, state, parent] = /\((.*)\) (.) (\d+)/s.exec(readFileSync(`/proc/${pid}/stat`, "latin1"));
    return { name, state, parent: Number(parent) };
  } catch {
    return undefined;
  }
}
