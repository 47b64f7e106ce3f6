import { expect, test } from "vitest";
import { DEFAULT_WRITE_QUEUE_LIMITS } from "../../../../shared/node/defaults.ts";
import type { WriteInFlight } from "../../../../shared/node/requests/write-window.ts";
import { WriteWindow } from "../../../../shared/node/requests/write-window.ts";

const COST = 100;

interface Cluster {
  /** The time for replication and syncs. */
  readonly idleMs: number;
  /** The changes that the slowest member applies in a millisecond. */
  readonly speed: number;
}

/** Runs an endless load for 20 s on each cluster in turn, and measures the last 5 s of the last. */
function steadyState(...clusters: Cluster[]): { usedShare: number; maxLatencyMs: number } {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  const writes: WriteInFlight[] = [];
  let [ended, measured, maxLatencyMs, credit] = [0, 0, 0, 0];
  for (let now = 0; now < 20_000 * clusters.length; now++) {
    const { idleMs, speed } = clusters[Math.floor(now / 20_000)]!;
    const moment = { now, busyMs: 0 };
    const isReady = () => ended < writes.length && writes[ended]!.now + idleMs <= now;
    for (credit = isReady() ? credit + speed : 0; credit >= COST && isReady(); credit -= COST) {
      window.end(writes[ended++]!, moment, true);
      if (now < 20_000 * clusters.length - 5000) continue;
      measured += COST;
      maxLatencyMs = Math.max(maxLatencyMs, window.latencyMs);
    }
    while (window.isOpen) writes.push(window.begin(COST, moment));
  }
  return { usedShare: measured / 5000 / clusters.at(-1)!.speed, maxLatencyMs };
}

test.for([
  ["a fast machine", [{ idleMs: 2, speed: 200 }]],
  ["a machine with a tenth of a slow core", [{ idleMs: 2, speed: 2 }]],
  ["slow disks", [{ idleMs: 400, speed: 100 }]],
  ["three regions", [{ idleMs: 300, speed: 200 }]],
  [
    "disks that have become slow",
    [
      { idleMs: 2, speed: 100 },
      { idleMs: 400, speed: 100 },
    ],
  ],
  [
    "a machine that has become slow",
    [
      { idleMs: 2, speed: 200 },
      { idleMs: 2, speed: 20 },
    ],
  ],
] as [string, Cluster[]][])("the window keeps %s busy, with a short queue", ([, clusters]) => {
  const { usedShare, maxLatencyMs } = steadyState(...clusters);
  expect(usedShare).toBeGreaterThan(0.9);
  expect(maxLatencyMs).toBeLessThan(500 + 2 * clusters.at(-1)!.idleMs);
});

/** Returns how many writes fit into the window, and ends them after `latencyMs`, of which `busyMs` were busy. */
function flight(window: WriteWindow, now: number, latencyMs: number, { busyMs = 0, ok = true } = {}): number {
  const writes = [];
  while (window.isOpen) writes.push(window.begin(4096, { now, busyMs: 0 }));
  for (const write of writes) window.end(write, { now: now + latencyMs, busyMs }, ok);
  return writes.length;
}

test("the window grows at most fourfold, and starts afresh after a pause", () => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  expect([0, 1, 2, 3, 2000].map((now) => flight(window, now, 1))).toEqual([4, 16, 64, 64, 4]);
});

test("the time in which this node was busy does not count as the latency of disks and links", () => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  expect([0, 1000].map((now) => flight(window, now, 1000, { busyMs: 1000 }))).toEqual([4, 2]);
});

test("quick failures do not open the window, and slow ones close it", () => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  const failing = (now: number, latencyMs: number) => flight(window, now, latencyMs, { ok: false });
  expect([failing(0, 1), failing(1, 5000), failing(5001, 1)]).toEqual([4, 4, 2]);
});
