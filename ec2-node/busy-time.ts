import { performance } from "node:perf_hooks";

let blockedMs = 0;

/** The total time in which the event loop has worked, rather than waited for input or for a blocking sync (`Clock.busyMs`). */
export function busyMs(): number {
  return performance.now() - performance.nodeTiming.idleTime - blockedMs;
}

/** Runs a sync that blocks the event loop. Its time counts against the disk, not the CPU. */
export function waitForDisk(sync: () => void): void {
  const startedAt = performance.now();
  try {
    sync();
  } finally {
    blockedMs += performance.now() - startedAt;
  }
}
