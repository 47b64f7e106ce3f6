import { readdirSync, readFileSync } from "node:fs";
import { answerCalls } from "../support/child.ts";

/**
 * Limits the CPU time of processes as a container runtime does, but needs no cgroup: a process is stopped for the rest of
 * each period in which its threads have used their quota.
 */

/** The default period of Linux's bandwidth control. */
const PERIOD_MS = 100;

function cpuMsOf(pid: number): number {
  let nanoseconds = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`))
    nanoseconds += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "latin1"), 10);
  return nanoseconds / 1e6;
}

function throttle(pid: number, quotaMs: number): void {
  let periodEndsAt = performance.now();
  let budgetMs = 0;
  let usedMs = cpuMsOf(pid);
  const check = (): void => {
    const [now, before] = [performance.now(), usedMs];
    usedMs = cpuMsOf(pid);
    budgetMs -= usedMs - before;
    // An overdraft is paid back, but unused time is not saved.
    for (; periodEndsAt <= now; periodEndsAt += PERIOD_MS) budgetMs = Math.min(0, budgetMs) + quotaMs;
    process.kill(pid, budgetMs > 0 ? "SIGCONT" : "SIGSTOP");
    const restMs = periodEndsAt - now;
    setTimeout(checkOrRetry, budgetMs > 0 ? Math.min(budgetMs, restMs) : restMs);
  };
  const checkOrRetry = (): void => {
    try {
      check();
    } catch {
      // A thread may end between two reads.
      setTimeout(checkOrRetry, 1);
    }
  };
  check();
}

export const cpuLimit = {
  start(pids: readonly number[], millicores: number): void {
    for (const pid of pids) throttle(pid, (PERIOD_MS * millicores) / 1000);
  },
};
answerCalls(cpuLimit);
