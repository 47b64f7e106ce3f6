import { openSync, renameSync, writeSync } from "node:fs";
import type { NodeGCPerformanceDetail } from "node:perf_hooks";
import { constants, PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics, writeHeapSnapshot } from "node:v8";
import type { Heap } from "./record.ts";

/**
 * Loaded into a node before its program. It writes the figures of the heap to `heapFile` once a second. It starts no garbage
 * collection, because that would hide growth of resident memory. SIGUSR2 writes `snapshotFile`.
 * Both files are in the node's working directory.
 */

const FILE_BYTES = 128;

export function heapFile(pid: number): string {
  return `heap-${pid}`;
}

export function snapshotFile(pid: number): string {
  return `heap-${pid}.heapsnapshot`;
}

function oldGeneration(): number {
  const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith("new_"));
  return old.reduce((sum, space) => sum + space.space_used_size, 0);
}

function watchHeap(): void {
  let live: number | null = null;
  let collections = 0;
  new PerformanceObserver((list) => {
    const all = list.getEntries() as unknown as { detail: NodeGCPerformanceDetail }[];
    if (!all.some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) return;
    live = oldGeneration();
    collections++;
  }).observe({ entryTypes: ["gc"] });
  const write = () => {
    const { total_physical_size: resident, external_memory: buffers } = getHeapStatistics();
    const text = JSON.stringify({ resident, buffers, live, collections } satisfies Heap);
    // One write in place: replacing or truncating a file can wait for the disk.
    writeSync(file, text.padEnd(FILE_BYTES), 0);
  };
  const file = openSync(heapFile(process.pid), "w");
  setInterval(write, 1000).unref();
  process.on("SIGUSR2", () => renameSync(writeHeapSnapshot(), snapshotFile(process.pid)));
}

if (process.execArgv.some((option) => option.includes("heap-probe"))) watchHeap();
