import type { RaftReader } from "../core.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";

interface SlowDiskParts {
  readonly options: ReplicaOptions;
  readonly clock: Clock;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
}

/** The longest of this many recent syncs counts as the disk's usual time. */
const KEPT_SYNCS = 8;
/** A write is stalled when it takes this many times the usual time. */
const STALL_FACTOR = 3;
/** A leader treats a write as stalled after at most this many election timeouts, even if its disk is known to be slow. */
const MAX_STALL_TIMEOUTS = 10;
/** How long a slow sync is reported as a problem if no further sync follows. */
const SHOWN_MS = 30_000;
const LOG_INTERVAL_MS = 60_000;

/** Distinguishes a slow disk from a stalled disk, and reports syncs that take longer than an election timeout. */
export class SlowDisk {
  /** Returns the start time of the write in flight, or null if there is none. Set by the replica. */
  syncStartedAt: () => number | null = () => null;
  readonly #parts: SlowDiskParts;
  /** The durations of the newest syncs, oldest first. */
  readonly #syncsMs: number[] = [];
  #syncedAt = Number.NEGATIVE_INFINITY;
  #loggedAt = Number.NEGATIVE_INFINITY;

  constructor(parts: SlowDiskParts) {
    this.#parts = parts;
  }

  /** Records the duration of a sync that has just ended, and logs a rate-limited warning if it was slow. */
  recordSync(startedAt: number): void {
    const now = this.#parts.clock.now();
    const ms = now - startedAt;
    if (this.#syncsMs.push(ms) > KEPT_SYNCS) this.#syncsMs.shift();
    this.#syncedAt = now;
    if (ms <= this.#timeoutMs || now < this.#loggedAt + LOG_INTERVAL_MS) return;
    this.#loggedAt = now;
    const message = `Warning: ${this.#text(`took ${seconds(ms)}`)}`;
    this.#parts.reporter.report({ type: "notice", message });
  }

  /**
   * The time after which a write counts as stalled, which makes a leader give up its leadership. It is normally one election
   * timeout. A leader whose recent syncs were slower than that waits longer: the other nodes' disks are probably slow too,
   * and another election would only interrupt writes.
   */
  get stallMs(): number {
    const timeoutMs = this.#timeoutMs;
    if (this.#parts.raft.role !== "Leader") return timeoutMs;
    const usualMs = Math.max(...this.#syncsMs);
    return usualMs > timeoutMs ? Math.min(STALL_FACTOR * usualMs, MAX_STALL_TIMEOUTS * timeoutMs) : timeoutMs;
  }

  /** How long the sync in flight has taken so far; 0 if there is none. */
  get waitedMs(): number {
    const now = this.#parts.clock.now();
    return now - (this.syncStartedAt() ?? now);
  }

  /** A one-line warning if the last sync, or the sync in flight, has exceeded the minimum election timeout; otherwise null. */
  get problem(): string | null {
    const now = this.#parts.clock.now();
    const lastMs = now - this.#syncedAt <= SHOWN_MS ? (this.#syncsMs.at(-1) ?? 0) : 0;
    const { waitedMs } = this;
    if (Math.max(lastMs, waitedMs) <= this.#timeoutMs) return null;
    return this.#text(
      waitedMs > lastMs ? `has taken ${seconds(waitedMs)} so far` : `took ${seconds(lastMs)}`,
    );
  }

  get #timeoutMs(): number {
    return this.#parts.options.timings.electionTimeoutMinMs;
  }

  #text(duration: string): string {
    const { options } = this.#parts;
    const fact = `the disk of node ${options.id} is slow: a sync ${duration}, and the shortest election timeout is ${seconds(this.#timeoutMs)}`;
    // A Durable Object gets no advice: it has no command-line flags, and the platform provides its disk.
    return options.isDurableObject
      ? fact
      : `${fact}; use a faster disk, or raise --election-timeout on all nodes`;
  }
}

function seconds(ms: number): string {
  return `${Number((ms / 1000).toFixed(ms < 500 ? 2 : 1))} s`;
}
