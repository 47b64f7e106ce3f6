import type { DiskQuota } from "../../replica/disk/disk-quota.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { PreparedRead } from "../../replica/policy.ts";
import type { Clock } from "../../replica/ports.ts";
import { MAX_WAITING, overloadedError, unavailableError } from "../../replica/refusals.ts";
import type { KeyRange } from "../../replica/requests.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import type { LeaderRequests } from "../../replica/timers/leader-requests.ts";
import type { Turns } from "../../replica/turns.ts";
import type { ExpiredKey, Expiries } from "./expiries.ts";

interface ReadsParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly diskQuota: DiskQuota;
  readonly options: ReplicaOptions;
  readonly turns: Turns;
}

/** The steps of searches that all reads together take before the event loop runs. */
const STEPS_PER_TASK = 16;
/**
 * A search is repeated after deletions, because a put that had already expired may have been applied meanwhile. The
 * limit ends the read at a node whose clock is far ahead, where every new put looks expired.
 */
const MAX_PASSES = 16;
/** The most requests for deletions that wait at this node. */
const MAX_REQUESTS = MAX_WAITING / 2;

/**
 * Keeps expired keys out of linearizable reads. This node's clock only selects the keys to ask about. The leader deletes those
 * that are due by its own clock, and the read waits for that entry.
 */
export class ExpiredReads {
  readonly #parts: ReadsParts;
  readonly #requests: LeaderRequests;
  readonly #expiries: Expiries;
  /** The search steps of all reads since the event loop last ran. */
  #steps = 0;
  #pause: Promise<void> | null = null;

  constructor(parts: ReadsParts, requests: LeaderRequests, expiries: Expiries) {
    this.#parts = parts;
    this.#requests = requests;
    this.#expiries = expiries;
  }

  /**
   * Completes a read of `keys` whose read index is applied. Returns a promise only if a key of the store is due. `deadline` is
   * in monotonic time.
   */
  prepare(
    keys: readonly KeyRange[] | "any",
    deadline: number,
    timeoutMs: number,
  ): PreparedRead | Promise<PreparedRead> {
    const { clock } = this.#parts;
    const time = clock.wallTime();
    const isDue = this.#isDue(time);
    if (keys === "any")
      return isDue ? this.#removeFirst(time, deadline).then((expiredUpTo) => ({ expiredUpTo })) : {};
    const recheck = async (ranges: readonly KeyRange[]) => {
      if (this.#isDue(time)) await this.#remove(ranges, time, clock.now() + timeoutMs);
    };
    return isDue ? this.#hide(keys, time, deadline).then((skipped) => skipped ?? { recheck }) : { recheck };
  }

  /** Has the expired keys in `ranges` deleted. Returns null, unless the read must skip other expired keys itself. */
  async #hide(ranges: readonly KeyRange[], time: number, deadline: number): Promise<PreparedRead | null> {
    if (!this.#canDelete) return { expiredUpTo: time };
    const hasSearched = await this.#remove(ranges, time, deadline);
    // The search ends with the page. Deletions that are applied before the read may move the page's end beyond that.
    if (!hasSearched || !ranges.some(({ page }) => page)) return null;
    const expiredUpTo = await this.#removeFirst(time, deadline);
    return expiredUpTo > 0 ? { expiredUpTo } : null;
  }

  /** Reads must work on a disk that has no space even for a deletion. This node's clock then decides alone. */
  get #canDelete(): boolean {
    return this.#parts.diskQuota.fitsDeletion(1);
  }

  #isDue(time: number): boolean {
    return (this.#expiries.nextAt ?? Number.POSITIVE_INFINITY) <= time;
  }

  /** Has the expired keys in `ranges` deleted. Resolves with whether a prefix was searched key by key. */
  async #remove(ranges: readonly KeyRange[], time: number, deadline: number): Promise<boolean> {
    let hasSearched = false;
    for (let pass = 0; pass < MAX_PASSES; pass++) {
      this.#checkRunning();
      let hasChanged = false;
      for (const found of this.#expiries.expiredIn(ranges, time)) {
        if (found.length === 0) {
          hasSearched = true;
          await this.#nextStep();
        }
        for (const keys of this.#expiries.inBatches(found))
          if (await this.#ask(keys, deadline)) hasChanged = true;
      }
      if (!hasChanged) break;
    }
    return hasSearched;
  }

  /**
   * For a read whose keys are unknown, has the first batch of expired keys deleted. Returns the time up to which the read must
   * skip the others, or 0. The log's time has passed it, so the leader's clock agrees that they have expired.
   */
  async #removeFirst(time: number, deadline: number): Promise<number> {
    this.#checkRunning();
    while (this.#isDue(time)) {
      if (!this.#canDelete) return time;
      const keys = this.#expiries.firstDue(time);
      if (keys.length === 0) await this.#nextStep();
      else if (!(await this.#ask(keys, deadline))) break;
      else if (this.#parts.applier.appliedTime >= time) return time;
    }
    return 0;
  }

  /** Resolves with false if the leader has deleted none of the keys, because its clock is behind this node's. */
  async #ask(keys: readonly ExpiredKey[], deadline: number): Promise<boolean> {
    const { waiting } = this.#requests;
    if (waiting >= MAX_REQUESTS) throw overloadedError(waiting);
    await this.#requests.ask(
      keys.map(({ key }) => key),
      deadline,
    );
    this.#checkRunning();
    return keys.some((one) => !this.#expiries.isStored(one));
  }

  async #nextStep(): Promise<void> {
    while (this.#steps >= STEPS_PER_TASK) {
      this.#pause ??= new Promise<void>((resolve) => this.#parts.options.host.defer(resolve)).then(() => {
        this.#steps = 0;
        this.#pause = null;
      });
      await this.#pause;
    }
    this.#steps++;
    this.#checkRunning();
  }

  /** Call it after each pause, because the store's tables may be closed or replaced once the loop has ended. */
  #checkRunning(): void {
    if (!this.#parts.turns.isRunning) throw unavailableError("stopping", this.#parts.options.id, "none");
  }
}
