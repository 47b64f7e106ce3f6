import { performance } from "node:perf_hooks";

/** Deno and Bun do not measure how long their event loops are idle: `idleTime` is undefined in Deno, and constant in Bun. */
export const MEASURES_IDLE_TIME: boolean = !("deno" in process.versions || "bun" in process.versions);

let blockedMs = 0;
let writeWaitMs = 0;

/** The total time in which the event loop has waited for input. Where that is not measured, all time counts. */
export function idleMs(): number {
  return MEASURES_IDLE_TIME ? performance.nodeTiming.idleTime : performance.now();
}

/**
 * The total time in which the event loop has worked, rather than waited for input or for a blocking sync (`Clock.busyMs`).
 * Requires `MEASURES_IDLE_TIME`.
 */
export function busyMs(): number {
  return performance.now() - performance.nodeTiming.idleTime - blockedMs;
}

/** The part of `busyMs` that writes have spent off the CPU (`Clock.diskWaitMs`). */
export function diskWaitMs(): number {
  return writeWaitMs;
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

/**
 * Runs a write into the page cache, which blocks if the disk cannot keep up. Its time stays busy time, because a CPU limit
 * can pause a write too.
 */
export function writeToDisk<Result>(write: () => Result): Result {
  const before = offCpuMs();
  const result = write();
  writeWaitMs += offCpuMs() - before;
  return result;
}

/** A clock that stops while this thread runs on a CPU. */
function offCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return performance.now() - (user + system) / 1000;
}
