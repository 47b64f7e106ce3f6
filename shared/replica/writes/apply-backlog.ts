import type { LogIndex } from "../../raft/types.ts";
import type { BacklogLimits } from "../defaults.ts";
import { DEFAULT_BACKLOG_LIMITS } from "../defaults.ts";

/**
 * The limit on unapplied changes is raised by the number of changes that were applied in about this time. So the limit grows
 * with the machine's speed, and covers a round trip between regions.
 */
const RECENT_MS = 250;
/** The limit grows at most by this factor, because the next changes may cost far more than the recent ones. */
const MAX_GROWTH = 16;

/**
 * Measures the commands that a leader has appended but not yet applied. Reads and renewals wait for all committed entries, so
 * further commands stay out of the log while the backlog is full.
 *
 * An empty backlog is never full, so a command above the bounds is appended too. Only applying entries makes room.
 */
export class ApplyBacklog {
  readonly #limits: BacklogLimits;
  /** In log order. */
  readonly #commands: (BacklogLimits & { readonly index: LogIndex })[] = [];
  #changes = 0;
  #bytes = 0;
  /** The number of recently applied changes as of `#recentAt`. It decays exponentially. */
  #recent = 0;
  #recentAt = 0;

  constructor(limits: BacklogLimits = DEFAULT_BACKLOG_LIMITS) {
    this.#limits = limits;
  }

  isFull(now: number): boolean {
    const { changes, bytes } = this.#limits;
    if (this.#bytes >= bytes) return true;
    if (this.#changes < changes) return false;
    const raisedLimit = Math.min(MAX_GROWTH * changes, changes + this.#recentChanges(now));
    return this.#changes >= raisedLimit;
  }

  add(index: LogIndex, changes: number, bytes: number): void {
    const command = { index, changes: Math.max(1, changes), bytes };
    this.#commands.push(command);
    this.#changes += command.changes;
    this.#bytes += bytes;
  }

  /** Removes the commands up to index `applied`. */
  release(applied: LogIndex, now: number): void {
    const before = this.#changes;
    let count = 0;
    for (const { index, changes, bytes } of this.#commands) {
      if (index > applied) break;
      this.#changes -= changes;
      this.#bytes -= bytes;
      count++;
    }
    this.#commands.splice(0, count);
    this.#recent = this.#recentChanges(now) + before - this.#changes;
    this.#recentAt = now;
  }

  /** Each applied change counts e^(-age / RECENT_MS). At a steady rate, the sum equals the changes of one `RECENT_MS`. */
  #recentChanges(now: number): number {
    return this.#recent * Math.exp(Math.min(0, this.#recentAt - now) / RECENT_MS);
  }
}
