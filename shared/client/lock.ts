import { bareName } from "../stray-guard.ts";
import { badInput, ClientError, isTemporary, notDone } from "./errors.ts";
import type { Lease, Lock } from "./held-lock.ts";
import { giveUp, holdLock, keysOfLock, renewalPeriodMs, stopwatch } from "./held-lock.ts";
import { checkKey, checkMs, checkPath } from "./input.ts";
import { backoffMs, Limit, LONGEST_TIMER_MS, sleep } from "./limit.ts";
import type { Caller } from "./perform.ts";
import { perform } from "./perform.ts";
import { getCall } from "./reads.ts";
import type { SessionRequest } from "./session.ts";
import {
  createSession,
  LONGEST_TTL_MS,
  renewSession,
  repeatable,
  SHORTEST_TTL_MS,
  TIDY_MS,
} from "./session.ts";
import { txnCall } from "./txn.ts";

export interface LockOptions {
  /** How long the lock counts as held without a confirmed renewal: from 10,000 ms, the default, to a day. */
  readonly ttlMs?: number | undefined;
  /**
   * How long other clients are kept out after the session has ended without a release: up to 60,000 ms. By default 3 s more than
   * `ttlMs`, so that a holder that is cut off loses the lock in time even when its session is destroyed.
   */
  readonly lockDelayMs?: number | undefined;
  /** A name or an address, of at most 256 characters. It is the key's value, and the page shows it. */
  readonly holder?: string | undefined;
  /** Ends the wait. It has no effect on a lock that `lock` has returned. */
  readonly signal?: AbortSignal | undefined;
  /** How long to wait; without a limit by default. */
  readonly timeoutMs?: number | undefined;
  /** Called for each error after which the wait continues. Must not throw. */
  readonly onRetry?: ((error: ClientError) => void) | undefined;
}

/** With the default lock-delay a holder has this long to stop after `lost`. */
export const STOP_WITHIN_MS = 3_000;
const LONGEST_LOCK_DELAY_MS = 60_000;
const LONGEST_HOLDER = 256;

/**
 * If Consul's `TTL` or `LockDelay` were ignored, the lock would be protected for a different time than its holder
 * expects.
 */
function refuseOtherNames(options: LockOptions): void {
  for (const name of Object.keys(options)) {
    const meant = ["ttlMs", "lockDelayMs"].find(
      (one) => bareName(one) === bareName(name).replace(/(ms)?$/, "ms"),
    );
    if (meant === undefined || meant === name) continue;
    throw badInput("bad-guard", `a lock has no option ${name}: write ${meant}, in milliseconds`);
  }
}

/** One call's attempts to get a lock. */
export class LockAttempts {
  /** The controller of the lock's signal `lost`. */
  readonly end = new AbortController();
  readonly #caller: Caller;
  readonly #name: string;
  readonly #options: LockOptions;
  readonly #terms: SessionRequest;
  readonly #limit: Limit;
  #lease: Lease | null = null;
  /** The key that the last answered attempt could not get. */
  #taken: string | null = null;
  /** An attempt has, or may have, succeeded. */
  #mayHold = false;

  constructor(caller: Caller, name: string, options: LockOptions) {
    const { ttlMs = SHORTEST_TTL_MS, holder = "", timeoutMs, signal } = options;
    checkKey(name);
    refuseOtherNames(options);
    checkPath(keysOfLock(name)[0], "lock's name with its prefix");
    checkMs("timeoutMs", timeoutMs);
    checkMs("ttlMs", ttlMs, LONGEST_TTL_MS, SHORTEST_TTL_MS);
    const { lockDelayMs = Math.min(LONGEST_LOCK_DELAY_MS, ttlMs + STOP_WITHIN_MS) } = options;
    checkMs("lockDelayMs", lockDelayMs, LONGEST_LOCK_DELAY_MS, 0);
    if (typeof holder !== "string" || holder.length > LONGEST_HOLDER)
      throw badInput("bad-holder", `holder is not a string of at most ${LONGEST_HOLDER} characters`);
    this.#caller = caller;
    this.#name = name;
    this.#options = options;
    this.#terms = { name: holder, ttlMs, lockDelayMs };
    this.#limit = new Limit(timeoutMs ?? LONGEST_TIMER_MS, signal);
    if (timeoutMs === undefined) this.#limit.stopTimer();
  }

  /** Resolves with null when the lock is taken. */
  once(): Promise<Lock | null> {
    return this.#finish(this.#attempt());
  }

  /** Unless `isPatient`, a cluster that does not answer the first attempt is an error: its address may be wrong. */
  wait(isPatient: boolean): Promise<Lock> {
    return this.#finish(this.#attemptUntilHeld(isPatient));
  }

  async #finish<Result extends Lock | null>(attempts: Promise<Result>): Promise<Result> {
    let lock: Result | null = null;
    try {
      lock = await attempts;
      return lock;
    } catch (error) {
      this.#options.signal?.throwIfAborted();
      if (error !== this.#limit.signal.reason) throw error;
      const what = `the lock ${JSON.stringify(this.#name)}`;
      const within = `within ${this.#options.timeoutMs} ms`;
      if (this.#taken === null) throw notDone(503, "timeout", `no answer about ${what} ${within}`);
      throw notDone(409, "lock-taken", `${what} did not become free ${within}`);
    } finally {
      this.#limit.dispose();
      const keys = this.#mayHold ? keysOfLock(this.#name) : [];
      if (lock === null && this.#lease !== null)
        await giveUp({ ...this.#caller, timeoutMs: TIDY_MS }, keys, this.#lease.session);
    }
  }

  async #attemptUntilHeld(isPatient: boolean): Promise<Lock> {
    const { signal } = this.#limit;
    for (let pauses = 0; ; pauses++) {
      let askedMs = 0;
      try {
        if (await this.#untilFree()) pauses = 0;
        const lock = await this.#attempt();
        if (lock !== null) return lock;
      } catch (error) {
        const goesOn = isPatient || this.#taken !== null;
        if (!goesOn || !(error instanceof ClientError) || !isTemporary(error)) throw error;
        this.#options.onRetry?.(error);
        askedMs = Math.min(this.#terms.ttlMs, error.retryAfterMs);
      }
      // The end of a lock-delay wakes no reader, so it is found by trying.
      await sleep(askedMs + backoffMs(pauses), signal);
    }
  }

  /** Waits by blocking reads while another session holds the key. Resolves with whether one did. */
  async #untilFree(): Promise<boolean> {
    if (this.#taken === null) return false;
    const holdMs = renewalPeriodMs(this.#terms.ttlMs);
    const caller = { ...this.#caller, timeoutMs: this.#caller.timeoutMs + Math.ceil(holdMs) };
    for (let index = 0; ; ) {
      const call = getCall(this.#taken, false, index === 0 ? undefined : { index, holdMs });
      const found = await perform(caller, call, this.#limit.signal);
      const holder = found.rows[0]?.session ?? null;
      if (holder === null || holder === this.#lease?.session) return index > 0;
      index = found.index;
      await this.#freshLease();
    }
  }

  async #attempt(): Promise<Lock | null> {
    const { ttlMs, name: value } = this.#terms;
    const keys = keysOfLock(this.#name);
    for (;;) {
      const lease = await this.#freshLease();
      const txn = txnCall(keys.map((key) => ({ verb: "lock", key, value, session: lease.session })));
      const call = repeatable(txn, "the lock was not acquired");
      this.#mayHold = true;
      const { ok, token, errors } = await perform(this.#caller, call, this.#limit.signal);
      this.#mayHold = ok;
      const [refusal] = errors;
      if (refusal?.message.startsWith("invalid session")) this.#lease = null;
      else if (refusal !== undefined) {
        this.#taken = keys[refusal.operation] ?? this.#name;
        return null;
      } else if (token === undefined) {
        throw notDone(502, "no-node", "the answer lacks the header raft-lock-token");
      } else if (lease.ageMs() < ttlMs - renewalPeriodMs(ttlMs)) {
        return holdLock(this.#caller, { ...lease, name: this.#name, token, ttlMs }, this.end);
      }
      // The session has ended, or the answer came so late that it may have.
    }
  }

  /** Renews the session when that is due, and makes one when there is none. */
  async #freshLease(): Promise<Lease> {
    const { signal } = this.#limit;
    const old = this.#lease;
    if (old !== null && old.ageMs() < renewalPeriodMs(this.#terms.ttlMs)) return old;
    const ageMs = stopwatch();
    const isAlive = old !== null && (await renewSession(this.#caller, old.session, signal));
    const session = isAlive ? old.session : await createSession(this.#caller, this.#terms, signal);
    this.#lease = { ageMs, session };
    return this.#lease;
  }
}

/** See `Client.elect`. */
export async function elect<Result>(
  caller: Caller,
  name: string,
  lead: (lock: Lock) => Result | Promise<Result>,
  options: LockOptions,
): Promise<Result> {
  if (typeof lead !== "function") throw badInput("bad-lead", "lead is not a function");
  const { signal } = options;
  for (;;) {
    const acquisition = new LockAttempts(caller, name, options);
    const lock = await acquisition.wait(true);
    const resign = (): void => acquisition.end.abort(signal?.reason);
    signal?.addEventListener("abort", resign);
    try {
      signal?.throwIfAborted();
      const result = await lead(lock);
      if (!wasInterrupted(lock, signal)) return result;
    } catch (error) {
      // Work that is aborted ends with errors of many kinds.
      if (!wasInterrupted(lock, signal)) throw error;
    } finally {
      signal?.removeEventListener("abort", resign);
      await lock.release();
    }
  }
}

/** A release by `lead` itself fires `lost` too, but is no reason to run it again. */
function wasInterrupted({ lost }: Lock, signal: AbortSignal | undefined): boolean {
  return lost.aborted && (signal?.aborted || (lost.reason as ClientError).code !== "lock-released");
}
