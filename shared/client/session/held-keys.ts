import { isOutage } from "../../protocol/retry.ts";
import { MAX_OPERATIONS, txnCall } from "../calls/txn.ts";
import { sleep } from "../deadline.ts";
import { ClientError } from "../errors.ts";
import type { Caller } from "../transport/call.ts";
import { perform } from "../transport/perform.ts";
import { IS_WORKER } from "../transport/request-queue.ts";

/** How many held keys get a blocking read, and so a connection, of their own. */
const MAX_WATCHES = 128;

interface HeldKey {
  readonly key: string;
  readonly session: string;
  /** If set, a key that the same session has created anew counts as lost. */
  readonly createIndex?: number;
  /** The longest time between two checks. */
  readonly periodMs: number;
  readonly signal: AbortSignal;
  readonly onRetry?: (error: ClientError) => void;
}

interface PolledKey extends HeldKey {
  /** Ends the polling of this key, with a permanent error if one is given. */
  readonly end: (error?: unknown) => void;
}

/** Keys that are checked together, in one read-only transaction. */
interface Batch {
  readonly periodMs: number;
  readonly keys: Set<PolledKey>;
  readonly stop: AbortController;
}

/** Notices when a session loses its key. A client watches its first keys, and polls any further ones in batches. */
export class HeldKeys {
  readonly #caller: Caller;
  #watches = 0;
  readonly #batches = new Set<Batch>();

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /**
   * Resolves when the key is lost or the signal fires, and rejects on a permanent error. `watch` does the same with blocking
   * reads. In Workers every key is watched, because a batch would end with the request that began it.
   */
  async untilLost(held: HeldKey, watch: () => Promise<void>): Promise<void> {
    if (held.signal.aborted) return;
    if (this.#watches >= MAX_WATCHES && !IS_WORKER) return await this.#poll(held);
    this.#watches++;
    try {
      await watch();
    } finally {
      this.#watches--;
    }
  }

  #poll(held: HeldKey): Promise<void> {
    // Round down to a power of two, so that keys with similar TTLs share a batch.
    const batch = this.#batchFor(2 ** Math.floor(Math.log2(held.periodMs)));
    return new Promise((resolve, reject) => {
      const onAbort = (): void => polled.end();
      const polled: PolledKey = {
        ...held,
        end: (error) => {
          held.signal.removeEventListener("abort", onAbort);
          batch.keys.delete(polled);
          if (batch.keys.size === 0 && this.#batches.delete(batch)) batch.stop.abort();
          if (error === undefined) resolve();
          else reject(error);
        },
      };
      batch.keys.add(polled);
      held.signal.addEventListener("abort", onAbort);
    });
  }

  #batchFor(periodMs: number): Batch {
    for (const batch of this.#batches)
      if (batch.periodMs === periodMs && batch.keys.size < MAX_OPERATIONS) return batch;
    const batch: Batch = { periodMs, keys: new Set(), stop: new AbortController() };
    this.#batches.add(batch);
    void this.#run(batch);
    return batch;
  }

  async #run(batch: Batch): Promise<void> {
    const { periodMs, keys, stop } = batch;
    await sleep(periodMs, stop.signal);
    while (!stop.signal.aborted)
      await Promise.all([sleep(periodMs, stop.signal), this.#check([...keys], batch)]);
  }

  /** Ends the keys that are lost. Never rejects. */
  async #check(keys: readonly PolledKey[], batch: Batch): Promise<void> {
    const { signal } = batch.stop;
    try {
      const call = txnCall(keys.map(({ key, session }) => ({ verb: "check-session", key, session })));
      // A check gets as long as a renewal, so that it works on every link on which the session stays alive.
      const timeoutMs = Math.ceil(Math.max(...keys.map(({ periodMs }) => periodMs)));
      const check = { ...call, isUrgent: true, leaseMs: 2 * timeoutMs };
      const { entries, errors } = await perform({ ...this.#caller, timeoutMs }, check, signal);
      for (const { operation } of errors) keys[operation]?.end();
      for (const [at, { createIndex }] of entries.entries())
        if (createIndex !== (keys[at]!.createIndex ?? createIndex)) keys[at]!.end();
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ClientError && isOutage(error, true)) for (const key of keys) key.onRetry?.(error);
      else if (keys.length === 1) keys[0]!.end(error);
      else {
        // The cause may be one key that the token no longer covers, or a proxy's limit on the size of a request.
        await this.#check(keys.slice(0, keys.length >> 1), batch);
        await this.#check(keys.slice(keys.length >> 1), batch);
      }
    }
  }
}
