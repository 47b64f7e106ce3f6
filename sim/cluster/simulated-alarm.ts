import type { AlarmReason } from "../../shared/node/node-options.ts";
import type { Scheduler } from "./scheduler.ts";

/** The pauses of worker/defaults.ts, scaled to the length of a run. Milliseconds. */
const backstopMs = 3000;
const firstCatchUpMs = 2000;
export const longestCatchUpMs = 15_000;

/** An object's one alarm, as worker/object-alarm.ts sets it. It outlives the object's instances. */
export class SimulatedAlarm {
  readonly #scheduler: Scheduler;
  readonly #ring: () => void;
  #at: number | null = null;

  constructor(scheduler: Scheduler, ring: () => void) {
    this.#scheduler = scheduler;
    this.#ring = ring;
  }

  get isPending(): boolean {
    return this.#at !== null;
  }

  /** `ageMs`: of the last entry. */
  follow(reason: AlarmReason, ageMs: number): void {
    if (reason === "none") this.#at = null;
    else if (reason !== "member-behind") this.ringWithin();
    else this.ringWithin(Math.min(firstCatchUpMs + Math.max(0, ageMs), longestCatchUpMs));
  }

  /** An alarm that is set for an earlier time stays. */
  ringWithin(delayMs = backstopMs): void {
    const at = this.#scheduler.now + delayMs;
    if (this.#at !== null && this.#at <= at) return;
    this.#at = at;
    this.#scheduler.at(at, () => {
      if (this.#at !== at) return;
      this.#at = null;
      this.#ring();
    });
  }
}
