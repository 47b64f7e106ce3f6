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

/**
 * Detects CPU starvation. It runs a short busy loop each second, and compares processor time with wall time. Unlike the load
 * average, this works on Windows and under a container's quota.
 */
export class MachineLoad {
  readonly #timer = setInterval(() => this.#probe(), PROBE_EVERY_MS).unref();
  readonly #durations: number[] = [];
  #probedAt = Date.now();
  #starvedAt = Number.NEGATIVE_INFINITY;

  /** Whether the machine was overloaded after `since`. That is a `Date.now()` value, which includes time spent suspended. */
  wasStarved(since: number): boolean {
    return this.#starvedAt >= since;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #probe(): void {
    const beganAt = Date.now();
    const before = process.cpuUsage();
    for (let usedMs = 0; usedMs < PROBE_CPU_MS;) {
      const { user, system } = process.cpuUsage(before);
      usedMs = (user + system) / 1000;
    }
    if (this.#durations.push(Date.now() - beganAt) > PROBES) this.#durations.shift();
    const share = (PROBES * PROBE_CPU_MS) / this.#durations.reduce((sum, ms) => sum + ms);
    const isLate = beganAt - this.#probedAt > PROBE_EVERY_MS + MAX_DELAY_MS;
    this.#probedAt = Date.now();
    if (share < MIN_SHARE || isLate) this.#starvedAt = this.#probedAt;
  }
}
