import type { NodeId } from "../../shared/raft/types.ts";
import type { Report } from "./violation.ts";

const turnsPerMeasure = 1000;
/**
 * The threshold for detecting a busy loop. A node under load runs three or four loop turns per millisecond, and a spinning
 * node runs twenty.
 */
const maxTurnsPerMs = 10;
/**
 * Limit on consecutive timers whose deadline has already passed. A few are normal; an endless series wakes the node for
 * nothing.
 */
const maxOverdueTimers = 300;

/** Checks that a waiting node does not spin in a busy loop. */
export class PaceInvariant {
  readonly #id: NodeId;
  readonly #report: Report;
  #turns = 0;
  #since = 0;
  #overdue = 0;

  constructor(id: NodeId, report: Report) {
    this.#id = id;
    this.#report = report;
  }

  /**
   * Called when the node schedules its next loop turn. Reports a violation if turns are too frequent. `now` is in
   * milliseconds.
   */
  turn(now: number): void {
    this.#turns++;
    if (this.#turns < turnsPerMeasure) return;
    const took = now - this.#since;
    if (took < turnsPerMeasure / maxTurnsPerMs) {
      this.#report("no-busy-loop", `${this.#id} takes ${turnsPerMeasure} turns in ${took.toFixed(1)} ms`);
    }
    this.#turns = 0;
    this.#since = now;
  }

  timer(at: number, now: number): void {
    this.#overdue = at <= now ? this.#overdue + 1 : 0;
    if (this.#overdue < maxOverdueTimers) return;
    const problem = `${this.#id} has set its timer to a time gone by ${this.#overdue} times running`;
    this.#report("no-busy-loop", problem);
  }
}
