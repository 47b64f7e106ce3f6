import type { RaftLiteError } from "../../shared/errors.ts";
import { FIRST_BACKOFF_MS, FORGET_FAILURES_MS, MAX_BACKOFF_MS, STABLE_AFTER_MS } from "../config/defaults.ts";

/** A node's failure history, across restarts of its Durable Object. Times are milliseconds since the epoch. */
interface NodeHistory {
  /** Failures in a row. */
  count: number;
  failedAt: number;
  backoffMs: number;
  /** The error that callers get during the backoff. */
  refusal: RaftLiteError | null;
  /** The last known state of the node, and when that state began. */
  state: "opening" | "running" | "ended";
  since: number;
  /** The node has run, so its storage has tables. */
  hasRun: boolean;
}

/**
 * Records which nodes have failed recently, and how long each backs off before it is reopened. A Durable Object is reset
 * when its node fails, and the next request restarts it; peers send several requests a second. Without a backoff, a Durable
 * Object with full storage would endlessly read its whole log, fail at the first write and restart.
 *
 * Often the Durable Object cannot report its failure, because the platform resets it when a write does not reach the disk
 * (observed with SQLITE_FULL: four restarts a second). So the start of each opening and run is recorded too.
 */
export class Failures {
  readonly #histories = new Map<string, NodeHistory>();

  /**
   * Records that the Durable Object has restarted. A reset during or soon after the opening of its node counts as a failure.
   * The first failure causes no backoff, because any platform update can cause one. Returns the backoff in milliseconds, or
   * null if the node may be opened now.
   */
  recordRestart(name: string, refusal: RaftLiteError, now: number, maxMs = MAX_BACKOFF_MS): number | null {
    const history = this.#histories.get(name);
    if (history === undefined || history.state === "ended") return null;
    const { state, since, count } = history;
    history.state = "ended";
    if (state === "running" && !isWithin(STABLE_AFTER_MS, since, now)) return null;
    const backoffMs = this.record(name, refusal, now, maxMs);
    if (count > 0) return backoffMs;
    history.backoffMs = 0;
    return null;
  }

  /**
   * Called when a Durable Object starts without tables. If its node has run before, the storage was wiped, so the old
   * failures no longer apply. That happens with `reset()` in a user's tests, which deletes all storage but keeps the
   * isolate, and so this history.
   */
  foundEmpty(name: string): void {
    if (this.#histories.get(name)?.hasRun) this.forget(name);
  }

  opening(name: string, now: number): void {
    this.#change(name, { state: "opening", since: now });
  }

  running(name: string, now: number): void {
    this.#change(name, { state: "running", since: now, hasRun: true });
  }

  /** Records that the node has quiesced, so that an eviction does not count as a failure. */
  idle(name: string): void {
    if (this.#histories.get(name)?.count) this.#change(name, { state: "ended" });
    else this.forget(name);
  }

  /** The node has failed. Returns its backoff in milliseconds; until then its callers get `refusal`. */
  record(name: string, refusal: RaftLiteError, now: number, maxMs = MAX_BACKOFF_MS): number {
    const last = this.#histories.get(name);
    const count = last !== undefined && isWithin(FORGET_FAILURES_MS, last.failedAt, now) ? last.count + 1 : 1;
    const backoffMs = Math.min(FIRST_BACKOFF_MS * 2 ** (count - 1), maxMs);
    this.#change(name, { count, failedAt: now, backoffMs, refusal, state: "ended" });
    return backoffMs;
  }

  /** Why the node must not be opened yet; null when it may be. */
  refusal(name: string, now: number): RaftLiteError | null {
    const history = this.#histories.get(name);
    return history !== undefined && isWithin(history.backoffMs, history.failedAt, now)
      ? history.refusal
      : null;
  }

  /** Whether the node has failed recently enough that a further failure would lengthen its backoff. */
  hasFailed(name: string, now: number): boolean {
    const history = this.#histories.get(name);
    return history !== undefined && history.count > 0 && isWithin(FORGET_FAILURES_MS, history.failedAt, now);
  }

  /** Clears the node's failure history, for example because the user has stopped or crashed the node on purpose. */
  forget(name: string): void {
    this.#histories.delete(name);
  }

  #change(name: string, change: Partial<NodeHistory>): void {
    const fresh: NodeHistory = {
      count: 0,
      failedAt: 0,
      backoffMs: 0,
      refusal: null,
      state: "ended",
      since: 0,
      hasRun: false,
    };
    this.#histories.set(name, Object.assign(this.#histories.get(name) ?? fresh, change));
  }
}

/** Whether less than `limitMs` has passed. False if the clock was set back, so that a clock change cannot prolong a backoff. */
function isWithin(limitMs: number, since: number, now: number): boolean {
  return now >= since && now - since < limitMs;
}
