import { badInput } from "../errors.ts";
import type { Caller } from "../transport/call.ts";
import { SessionCleanup } from "./cleanup.ts";
import { HeldKeys } from "./held-keys.ts";
import { RenewalQueue } from "./renewal-queue.ts";
import { DEFAULT_TTL_MS } from "./session.ts";

/** State shared by all locks and registrations of one client. */
export class SessionClient {
  /** For all of the client's calls, so that any success resumes the cleanup. */
  readonly ordinaryCaller: Caller;
  /** The same for the requests of locks and sessions, which overtake the others. */
  readonly caller: Caller;
  readonly cleanup: SessionCleanup;
  readonly heldKeys: HeldKeys;
  /** The renewal of each lock that this client holds, by the lock's name. */
  readonly heldLocks: Map<string, { readonly state: string }> = new Map();
  readonly #renewals = new RenewalQueue();
  readonly #shortRenewals = new RenewalQueue();

  constructor(caller: Caller) {
    this.cleanup = new SessionCleanup({ ...caller, isForLocks: true });
    this.ordinaryCaller = { ...caller, onSuccess: this.cleanup.recordSuccess };
    this.caller = { ...this.ordinaryCaller, isForLocks: true };
    this.heldKeys = new HeldKeys(this.caller);
  }

  /** Throws if this client holds a lock on `key`. */
  refusePut(key: string): void {
    if (this.heldLocks.get(key)?.state !== "confirmed") return;
    const advice = "store data under another key, or pass holder to lock";
    throw badInput(
      "bad-key",
      `this client holds the lock ${JSON.stringify(key)}, whose release deletes the key; ${advice}`,
    );
  }

  /** Renewals wait only for each other. Short TTLs have their own queue, because one hung request can outlast them. */
  renewalsFor(ttlMs: number): RenewalQueue {
    return ttlMs < DEFAULT_TTL_MS ? this.#shortRenewals : this.#renewals;
  }
}
