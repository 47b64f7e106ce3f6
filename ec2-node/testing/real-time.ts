import { scheduler } from "node:timers/promises";

/**
 * Time that a test's fake timers do not affect. They replace `performance`, `process.hrtime` and the functions of node:timers,
 * possibly before this module loads. They leave `process.uptime` and `scheduler` alone.
 */

export function realNow(): number {
  return process.uptime() * 1000;
}

/** Runs `task` in the next turn of the event loop. */
export function afterTurn(task: () => void): void {
  void scheduler.yield().then(task);
}

/** Lets other work run instead of sleeping: waits one turn of the event loop for each millisecond. */
export async function skipTurns(ms: number, signal: AbortSignal): Promise<void> {
  for (let turn = 0; turn < ms && !signal.aborted; turn++) await scheduler.yield();
}

/** Runs `task` after `ms`, without keeping the process alive. Returns a function that cancels it. */
export function afterDelay(task: () => void, ms = 0): () => void {
  const cancel = new AbortController();
  const options = { signal: cancel.signal, ref: false };
  scheduler.wait(ms, options).then(task, () => undefined);
  return () => cancel.abort();
}
