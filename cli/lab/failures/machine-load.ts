import { setImmediate as nextTurn } from "node:timers/promises";

const PROBE_EVERY_MS = 1000;
const PROBE_CPU_MS = 15;
const PROBES = 5;
/**
 * The machine counts as overloaded if a process gets less than this share of a CPU core, because nodes may then miss their
 * election timeouts.
 */
const MIN_SHARE = 1 / 5;
/** A probe that is this late shows that the machine was suspended, or swapping. */
const MAX_DELAY_MS = 2000;
/** Far less load can spoil a check of scenario 11 or 12, which must finish within one election timeout. */
const BUSY_SHARE = 1 / 2;
const BUSY_DELAY_MS = 250;

/**
 * Detects CPU starvation. It runs a short busy loop each second, and compares processor time with wall time. Unlike the load
 * average, this works on Windows and under a container's quota.
 */
export class MachineLoad {
  readonly #timer = setInterval(() => void this.#probe(), PROBE_EVERY_MS).unref();
  readonly #durations: number[] = [];
  #probedAt = Date.now();
  #starvedAt = Number.NEGATIVE_INFINITY;
  #busyAt = Number.NEGATIVE_INFINITY;

  /** Whether the machine was overloaded after `since`. That is a `Date.now()` value, which includes time spent suspended. */
  wasStarved(since: number): boolean {
    return this.#starvedAt >= since;
  }

  /** Like `wasStarved`, but also true for a lighter load. */
  wasBusy(since: number): boolean {
    return this.#busyAt >= since;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #probe(): Promise<void> {
    const beganAt = Date.now();
    const delayMs = beganAt - this.#probedAt - PROBE_EVERY_MS;
    this.#probedAt = beganAt;
    if (delayMs > MAX_DELAY_MS) this.#starvedAt = beganAt;
    if (delayMs > BUSY_DELAY_MS) this.#busyAt = beganAt;
    const before = process.cpuUsage();
    // The loop yields, because this process also relays the nodes' RPCs.
    for (let usedMs = 0; usedMs < PROBE_CPU_MS; await nextTurn()) {
      const { user, system } = process.cpuUsage(before);
      usedMs = (user + system) / 1000;
    }
    if (this.#durations.push(Date.now() - beganAt) > PROBES) this.#durations.shift();
    const share = (PROBES * PROBE_CPU_MS) / this.#durations.reduce((sum, ms) => sum + ms);
    if (share < MIN_SHARE) this.#starvedAt = Date.now();
    if (share < BUSY_SHARE) this.#busyAt = Date.now();
  }
}
