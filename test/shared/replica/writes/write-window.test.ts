import { expect, test } from "vitest";
import { DEFAULT_WRITE_QUEUE_LIMITS } from "../../../../shared/replica/defaults.ts";
import type { LoadSample, WriteInFlight } from "../../../../shared/replica/writes/write-window.ts";
import { WriteWindow } from "../../../../shared/replica/writes/write-window.ts";

const COST = 100;
const IDLE = { busyMs: 0, requests: 0, turnWaitMs: 0 };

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
    const sample = { ...IDLE, now };
    const isReady = () => ended < writes.length && writes[ended]!.now + idleMs <= now;
    for (credit = isReady() ? credit + speed : 0; credit >= COST && isReady(); credit -= COST) {
      window.end(writes[ended++]!, sample, true);
      if (now < 20_000 * clusters.length - 5000) continue;
      measured += COST;
      maxLatencyMs = Math.max(maxLatencyMs, window.latencyMs);
    }
    while (window.isOpen) writes.push(window.begin(COST, sample));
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

/** Returns how many writes fit into the window, and ends them after `latencyMs`. `meanwhile` is what the node did in that time. */
function flight(
  window: WriteWindow,
  now: number,
  latencyMs: number,
  { ok = true, ...meanwhile }: Partial<LoadSample> & { ok?: boolean } = {},
): number {
  const writes = [];
  while (window.isOpen) writes.push(window.begin(4096, { ...IDLE, now }));
  for (const write of writes) window.end(write, { ...IDLE, now: now + latencyMs, ...meanwhile }, ok);
  return writes.length;
}

test("the window grows at most fourfold, and starts afresh after a pause", () => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  expect([0, 1, 2, 3, 2000].map((now) => flight(window, now, 1))).toEqual([4, 16, 64, 64, 4]);
});

test.for([
  ["alone", { busyMs: 1000, turnWaitMs: 0, requests: 0 }],
  ["beside a few requests, on a throttled CPU", { busyMs: 1000, turnWaitMs: 900, requests: 20 }],
  ["beside many small requests", { busyMs: 1000, turnWaitMs: 300, requests: 1000 }],
] as const)("large writes that keep the node busy close the window, %s", ([, meanwhile]) => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  expect([0, 1000].map((now) => flight(window, now, 1000, meanwhile))).toEqual([4, 2]);
});

/**
 * Runs an endless load of 17-key writes, 15 flights alone and then 15 beside other requests. Returns the sizes of those last
 * flights. `beside` says how long a flight takes then, and what the node does meanwhile.
 */
function flightsBeside(beside: (writes: number) => { ms: number; requests: number; turnWaitMs: number }) {
  const window = new WriteWindow({ ...DEFAULT_WRITE_QUEUE_LIMITS, firstWindow: 18 });
  const sample = { ...IDLE, now: 0 };
  return Array.from({ length: 30 }, (_, round) => {
    const writes = [];
    while (window.isOpen) writes.push(window.begin(18, { ...sample, turnWaitMs: 0 }));
    const { ms, requests, turnWaitMs } =
      round < 15 ? { ms: writes.length, requests: 0, turnWaitMs: 0 } : beside(writes.length);
    Object.assign(sample, { now: sample.now + ms, busyMs: sample.busyMs + ms, turnWaitMs });
    sample.requests += requests + writes.length;
    for (const write of writes) window.end(write, sample, true);
    return writes.length;
  }).slice(15);
}

test("the window does not shrink when other requests begin to saturate the CPU", () => {
  const sizes = flightsBeside((writes) => ({ ms: 1000 + writes, requests: 1000, turnWaitMs: 300 }));
  expect(Math.min(...sizes)).toBe(sizes[0]);
});

test.for([0, 1])("the window stays open beside costly work that counts as %i requests", (requests) => {
  const sizes = flightsBeside((writes) => ({ ms: 1000 + writes, requests, turnWaitMs: 300 }));
  expect(Math.min(...sizes)).toBeGreaterThan(30);
});

test("the window shrinks for a slow disk, although reads fill the CPU meanwhile", () => {
  const sizes = flightsBeside((writes) => ({ ms: 10 * writes, requests: 300 * writes, turnWaitMs: 2 }));
  expect(10 * sizes.at(-1)!).toBeLessThan(300);
});

test("the window allows for a long round trip, although reads fill the CPU meanwhile", () => {
  const sizes = flightsBeside((writes) => ({ ms: 400 + writes, requests: 10_000, turnWaitMs: 2 }));
  expect(sizes.at(-1)).toBeGreaterThan(400);
});

test("quick failures do not open the window, and slow ones close it", () => {
  const window = new WriteWindow(DEFAULT_WRITE_QUEUE_LIMITS);
  const failing = (now: number, latencyMs: number) => flight(window, now, latencyMs, { ok: false });
  expect([failing(0, 1), failing(1, 5000), failing(5001, 1)]).toEqual([4, 4, 2]);
});
