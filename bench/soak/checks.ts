/** What the clients know to be true. All times are milliseconds of one monotonic clock. */

/** A write without an answer may still take effect for this long. No read lasts longer either. */
const LATE_MS = 60_000;

export interface Write {
  /** null: a deletion. */
  readonly value: string | null;
  readonly sentAt: number;
  /** It has taken effect by then, or never does. */
  endedAt: number;
  /** When the first write that is certainly later was acknowledged. */
  replacedAt: number;
}

/** The values that a linearizable read of each key may return. */
export class WriteLedger {
  readonly #writes = new Map<string, Write[]>();

  send(key: string, value: string | null, now: number): Write {
    const write = { value, sentAt: now, endedAt: Infinity, replacedAt: Infinity };
    const recent = this.#of(key).filter(({ replacedAt }) => replacedAt > now - LATE_MS);
    this.#writes.set(key, [...recent, write]);
    return write;
  }

  acknowledge(key: string, write: Write, now: number): void {
    write.endedAt = now;
    for (const earlier of this.#of(key)) {
      if (earlier.endedAt < write.sentAt) earlier.replacedAt = Math.min(earlier.replacedAt, now);
    }
  }

  fail(write: Write, now: number): void {
    write.endedAt = now + LATE_MS;
  }

  /** Why a read that was sent at `sentAt` must not return `value`. null: it may. */
  violation(key: string, value: string | null, sentAt: number): string | null {
    const possible = this.#of(key).filter(({ replacedAt }) => replacedAt >= sentAt);
    if (possible.some((write) => write.value === value)) return null;
    const wanted = possible.map((write) => write.value ?? "absent").join(" or ");
    return `a write is lost: ${key} is ${value ?? "absent"}, and should be ${wanted}`;
  }

  /** Every key is absent at first. */
  #of(key: string): Write[] {
    const never = -Infinity;
    return this.#writes.get(key) ?? [{ value: null, sentAt: never, endedAt: never, replacedAt: Infinity }];
  }
}

export interface Holder {
  readonly session: string;
  readonly token: number;
  /** One TTL after the last confirmed renewal was sent. The holder sets it to 0 before it sends a release. */
  holdsUntil: number;
}

/** The last holder of each lock. */
export class LockLedger {
  readonly #holders = new Map<string, Holder>();

  /** Notes an acknowledged acquisition. Returns why it must not have succeeded, or null. */
  acquire(lock: string, holder: Holder, now: number): string | null {
    // The answer came so late that the lock may have passed on since.
    if (holder.holdsUntil <= now) return null;
    const last = this.#holders.get(lock);
    this.#holders.set(lock, holder);
    if (last === undefined) return null;
    if (last.holdsUntil > now) return `${lock} has two holders: ${last.session} and ${holder.session}`;
    return holder.token > last.token
      ? null
      : `the token of ${lock} went from ${last.token} to ${holder.token}`;
  }
}
