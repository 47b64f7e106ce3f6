import type { Clock } from "../ports.ts";

/** Running totals of how busy the node is. */
export class Load {
  /** The time that was spent on applying entries. */
  applyMs = 0;
  /** The reads and renewals that the node has begun. */
  reads = 0;
  /** The longest time that a scheduled turn has waited for the host's other work, since the write queue last reset this. */
  longestTurnWaitMs = 0;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** See `Clock.busyMs`. */
  busyMs(): number {
    return this.#clock.busyMs?.() ?? this.applyMs;
  }
}
