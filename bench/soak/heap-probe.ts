import { renameSync, writeFileSync } from "node:fs";
import type { NodeGCPerformanceDetail } from "node:perf_hooks";
import { constants, PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, writeHeapSnapshot } from "node:v8";

/**
 * Loaded into a node before its program. After each full garbage collection it writes the size of the old generation to
 * `heapFile`. It starts no collection, because that would hide growth of resident memory. SIGUSR2 writes `snapshotFile`.
 * Both files are in the node's working directory.
 */

export function heapFile(pid: number): string {
  return `heap-${pid}`;
}

export function snapshotFile(pid: number): string {
  return `heap-${pid}.heapsnapshot`;
}

function noteHeap(): void {
  const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith("new_"));
  writeFileSync(heapFile(process.pid), String(old.reduce((sum, space) => sum + space.space_used_size, 0)));
}

function watchHeap(): void {
  new PerformanceObserver((list) => {
    const collections = list.getEntries() as unknown as { detail: NodeGCPerformanceDetail }[];
    if (collections.some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) noteHeap();
  }).observe({ entryTypes: ["gc"] });
  process.on("SIGUSR2", () => renameSync(writeHeapSnapshot(), snapshotFile(process.pid)));
}

if (process.execArgv.some((option) => option.includes("heap-probe"))) watchHeap();
