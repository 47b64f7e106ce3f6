import type { RaftReader } from "../core.ts";
import type { Timings } from "../defaults.ts";
import { MAX_HEARTBEAT_MS } from "../defaults.ts";
import type { Clock } from "../ports.ts";
import type { NodeReporter } from "./node-reporter.ts";

interface CpuWatchParts {
  readonly options: { readonly id: string; readonly timings: Timings };
  readonly clock: Clock;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
}

/** Long enough to ignore a garbage collection or a short burst. */
const PERIOD_MS = 5000;
const MAX_BUSY_SHARE = 0.9;
/** A CPU limit pauses writes no more than the rest of the work, so it cannot explain a larger share of the busy time. */
const MAX_DISK_SHARE = 0.5;
const LOG_INTERVAL_MS = 60_000;
/** The next stall may be longer than the longest so far. */
const STALL_MARGIN = 1.5;
/** Keeps a follower's election timeout within four times its setting, because that timeout is three announced intervals. */
const MAX_SLOWED_TIMEOUTS = 4 / 3;

/**
 * Notices that the event loop is hardly ever idle, and tells whether it lacks CPU time or waits for the disk. Does nothing if
 * the host has no `Clock.busyMs`.
 */
export class CpuWatch {
  readonly #parts: CpuWatchParts;
  /** When the current period began, and the busy time and the wait for the disk by then. */
  #period: { readonly at: number; readonly busyMs: number; readonly diskWaitMs: number } | null = null;
  /** The warning about the previous period. */
  #problem: string | null = null;
  #loggedAt = Number.NEGATIVE_INFINITY;
  /** The busy time at the start of the last turn. Infinity before the first turn, which therefore shows no stall. */
  #turnBusyMs = Number.POSITIVE_INFINITY;
  /** The longest time that the event loop was busy between two turns, in the current period and in the previous one. */
  #stallMs = 0;
  #previousStallMs = 0;

  constructor(parts: CpuWatchParts) {
    this.#parts = parts;
  }

  /** A one-line warning if the event loop was hardly ever idle in the last period; otherwise null. */
  get problem(): string | null {
    const { clock } = this.#parts;
    // A quiesced node runs no turns.
    if (this.#period !== null) this.#endPeriodIfDue(clock.now(), clock.busyMs?.() ?? 0);
    return this.#problem;
  }

  /** How far apart this node's heartbeats may be, judging by its recent stalls. */
  get slowedMs(): number {
    const maxMs = MAX_SLOWED_TIMEOUTS * this.#parts.options.timings.electionTimeoutMinMs;
    return Math.floor(
      Math.min(maxMs, MAX_HEARTBEAT_MS, STALL_MARGIN * Math.max(this.#stallMs, this.#previousStallMs)),
    );
  }

  turnBegins(now: number): void {
    const { clock, raft } = this.#parts;
    const busyMs = clock.busyMs?.();
    if (busyMs === undefined) return;
    // Without heartbeats, turns are too far apart to tell one stall from many short ones.
    const ms = raft.quiet || raft.leader === null ? 0 : busyMs - this.#turnBusyMs;
    this.#stallMs = Math.max(this.#stallMs, ms);
    this.#turnBusyMs = busyMs;
    this.#endPeriodIfDue(now, busyMs);
  }

  #endPeriodIfDue(now: number, busyMs: number): void {
    const period = this.#period;
    if (period !== null && now < period.at + PERIOD_MS) return;
    const { options, clock, reporter } = this.#parts;
    const diskWaitMs = clock.diskWaitMs?.() ?? 0;
    this.#period = { at: now, busyMs, diskWaitMs };
    this.#previousStallMs = this.#stallMs;
    this.#stallMs = 0;
    this.#problem = null;
    if (period === null) return;
    const periodMs = now - period.at;
    const spentMs = busyMs - period.busyMs;
    if (spentMs / periodMs < MAX_BUSY_SHARE) return;
    const waitedMs = diskWaitMs - period.diskWaitMs;
    this.#problem =
      waitedMs > MAX_DISK_SHARE * spentMs
        ? `the disk of node ${options.id} is slow: writes blocked its event loop for ${shareOf(waitedMs, periodMs)}; ` +
          "reduce the load, or use a faster disk"
        : `node ${options.id} is short of CPU time: its event loop was busy for ${shareOf(spentMs, periodMs)}; ` +
          "reduce the load, or give the node more CPU";
    if (now < this.#loggedAt + LOG_INTERVAL_MS) return;
    this.#loggedAt = now;
    reporter.report({ type: "notice", message: `Warning: ${this.#problem}` });
  }
}

function shareOf(ms: number, periodMs: number): string {
  return `${Math.floor(100 * Math.min(1, ms / periodMs))}% of the last ${Math.round(periodMs / 1000)} s`;
}
