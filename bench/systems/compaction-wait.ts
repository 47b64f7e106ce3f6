import { setTimeout as sleep } from "node:timers/promises";

/** Spans two of a compaction round's longest rests. */
const WINDOW_MS = 220;
/**
 * A compaction round rests at most ten times as long as it works, so on average it keeps a node's main thread busier than this.
 * Heartbeats alone use less than half as much.
 */
const BUSY_SHARE = 0.08;
/**
 * A single window can fall below the average, so once a round has been seen, it counts as finished only after this many idle windows
 * in a row. An idle first window ends the wait at once: that can miss a round, but keeps heartbeats out of the usual measurement.
 */
const IDLE_WINDOWS = 3;

/** Waits until no node is compacting its log. `cpuMs` returns the CPU time of each node's main thread. */
export async function untilCompacted(cpuMs: () => readonly number[], withinMs: number): Promise<void> {
  const endAt = performance.now() + withinMs;
  for (let windowsLeft = 1; windowsLeft > 0;) {
    if (performance.now() > endAt) throw new Error(`the nodes are still busy ${withinMs} ms after the load`);
    const [before, startedAt] = [cpuMs(), performance.now()];
    await sleep(WINDOW_MS);
    const limitMs = BUSY_SHARE * (performance.now() - startedAt);
    const isBusy = cpuMs().some((ms, node) => ms - before[node]! >= limitMs);
    windowsLeft = isBusy ? IDLE_WINDOWS : windowsLeft - 1;
  }
}
