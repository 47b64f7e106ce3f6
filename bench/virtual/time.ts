import { Scheduler } from "../../sim/cluster/scheduler.ts";
import { Random } from "../../sim/random.ts";
import { virtualTimers } from "../../test/support/virtual/timers.ts";

/**
 * Virtual time for a whole process. Importing this file replaces the global timers, clocks and sources of randomness, so
 * import it before the code that is measured.
 */

/** The approximate duration of a turn of the event loop. Running code takes no virtual time. */
export const TURN_MS = 0.02;
const EPOCH = 1_700_000_000_000;
const MAX_RUN_MS = 3_600_000;

/** `resetTime` replaces it. */
export let scheduler: Scheduler = new Scheduler();
let random = new Random(1, "hosts");

/** The timeouts that have neither fired nor been cleared. */
const pending = new Set<VirtualTimeout>();
/** The total time in which any timeout was pending, as of `at`. */
let awake = { ms: 0, at: 0 };

class VirtualTimeout {
  unref(): this {
    return this;
  }
}

export function hasPendingTimeouts(): boolean {
  return pending.size > 0;
}

/** Returns the total time in which any timeout was pending. */
export function awakeMs(): number {
  awake = { ms: awake.ms + (hasPendingTimeouts() ? now() - awake.at : 0), at: now() };
  return awake.ms;
}

function clear(timeout: VirtualTimeout): boolean {
  awakeMs();
  return pending.delete(timeout);
}

export function now(): number {
  return scheduler.now;
}

export function after(delayMs: number, task: () => void): void {
  scheduler.after(delayMs, task);
}

export function at(time: number, task: () => void): void {
  scheduler.at(time, task);
}

export function sleep(ms: number): Promise<void> {
  return scheduler.sleep(ms);
}

export function random32(): number {
  return random.uint32();
}

/** Drops all pending timers and restarts the clock and the random numbers, so that no run depends on an earlier one. */
export function resetTime(): void {
  scheduler = new Scheduler();
  random = new Random(1, "hosts");
  pending.clear();
  const { setInterval, clearInterval } = virtualTimers({ now, at });
  Object.assign(globalThis, { setInterval, clearInterval });
  awake = { ms: 0, at: 0 };
}

/** Lets virtual time pass until `work` has settled. */
export function run<Result>(work: Promise<Result>): Promise<Result> {
  return scheduler.finish(work, MAX_RUN_MS);
}

Object.assign(globalThis, {
  setTimeout(task: () => void, delayMs = 0): VirtualTimeout {
    const timeout = new VirtualTimeout();
    awakeMs();
    pending.add(timeout);
    after(Math.max(TURN_MS, delayMs), () => clear(timeout) && task());
    return timeout;
  },
  clearTimeout: clear,
});
Object.assign(performance, { now, eventLoopUtilization: undefined });
Date.now = () => Math.floor(EPOCH + now());
Math.random = () => random32() / 2 ** 32;
Object.assign(crypto, {
  getRandomValues<View extends ArrayBufferView>(view: View): View {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    for (let index = 0; index < bytes.length; index++) bytes[index] = random32();
    return view;
  },
  randomUUID: () =>
    "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replaceAll("x", () => (random32() % 16).toString(16)),
});
