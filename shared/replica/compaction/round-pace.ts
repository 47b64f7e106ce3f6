import type { LogStore } from "../../storage/log-store.ts";
import type { RaftReader } from "../core.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";

interface PaceParts {
  readonly clock: Clock;
  readonly diskQuota: DiskQuota;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
}

/** After each step, a round rests this many times as long as the step took, but at most `MAX_REST_MS`. */
const REST_FACTOR = 10;
const MAX_REST_MS = 100;
/** A round stops resting when the log has grown by this fraction of its size. */
const GROWTH_SHARE = 1 / 8;
/**
 * A round rests only if the free space is this many times the log's size. A burst of writes or a backup may begin during a rest,
 * and then needs space that the round has not freed yet.
 */
const MIN_FREE_FACTOR = 8;

/**
 * Lets a compaction round rest between its steps, so that requests do not queue behind a series of them.
 *
 * A full disk is worse than a stall. So the rests shrink in proportion as new entries use up the round's growth allowance.
 * Under a steady load, the round then finishes with at most that much more data than it would without rests.
 */
export class RoundPace {
  /** The end of the current rest, as of the last `poll`. Infinity if the round is not resting. */
  deadline: number = Number.POSITIVE_INFINITY;
  readonly #parts: PaceParts;
  /** By how many bytes the log may grow before the round stops resting. 0 if the round does not rest. */
  #allowance = 0;
  /** The log's size at the start of the round, minus what the round has compacted. */
  #oldBytes = 0;
  #stepEndedAt = 0;
  #restMs = 0;

  constructor(parts: PaceParts) {
    this.#parts = parts;
  }

  get isResting(): boolean {
    return this.deadline < Number.POSITIVE_INFINITY;
  }

  /** Lets the round that begins now rest. A Durable Object never does, because its time awake is billed. */
  begin(): void {
    const { log, diskQuota, options } = this.#parts;
    const bytes = log.start.bytes + log.bytes;
    if (options.isDurableObject !== undefined || diskQuota.left < MIN_FREE_FACTOR * bytes) return;
    this.#allowance = GROWTH_SHARE * bytes;
    this.#oldBytes = log.bytes;
  }

  /** Runs the rest of the round without rests. */
  end(): void {
    this.#allowance = 0;
    this.deadline = Number.POSITIVE_INFINITY;
  }

  step(work: () => void): void {
    const { clock, log, options } = this.#parts;
    const [startedAt, bytes] = [clock.now(), log.bytes];
    work();
    this.#oldBytes -= bytes - log.bytes;
    this.#stepEndedAt = clock.now();
    const stepMs = options.compactionStepMs ?? this.#stepEndedAt - startedAt;
    this.#restMs = Math.min(MAX_REST_MS, REST_FACTOR * stepMs);
  }

  /** Decides whether the round rests in this turn. A quiesced node has no requests to yield to. */
  poll(now: number): void {
    const { log, raft } = this.#parts;
    const grown = Math.max(0, log.bytes - this.#oldBytes);
    // A fraction, from 1 at the start of the round down to 0.
    const allowanceLeft = grown < this.#allowance && !raft.quiet ? 1 - grown / this.#allowance : 0;
    const restsUntil = this.#stepEndedAt + allowanceLeft * this.#restMs;
    this.deadline = allowanceLeft > 0 && restsUntil > now ? restsUntil : Number.POSITIVE_INFINITY;
  }
}
