import { setTimeout as sleep } from "node:timers/promises";

/** Spans two of a compaction round's longest rests. */
const WINDOW_MS = 220;
/**
 * A compaction round rests at most ten times as long as it works, so it keeps a node's main thread busier than this. Heartbeats
 * alone use less than half as much.
 */
const BUSY_SHARE = 0.08;
const WITHIN_MS = 60_000;

/** Waits until no node is compacting its log. `cpuMs` returns the CPU time of each node's main thread. */
export async function untilCompacted(cpuMs: () => readonly number[]): Promise<void> {
  const endAt = performance.now() + WITHIN_MS;
  while (performance.now() < endAt) {
    const [before, startedAt] = [cpuMs(), performance.now()];
    await sleep(WINDOW_MS);
    const limitMs = BUSY_SHARE * (performance.now() - startedAt);
    if (cpuMs().every((ms, node) => ms - before[node]! < limitMs)) return;
  }
}
