import type { LogIndex, Term } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { LogClock } from "../../replica/log/log-clock.ts";
import type { LogTail } from "../../replica/log/log-tail.ts";
import type { Clock } from "../../replica/ports.ts";
import type { KeyRange } from "../../replica/requests.ts";
import type { Service } from "../../replica/services.ts";
import { ANY_INDEX } from "../../replica/services.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import type { Respond } from "../../replica/timers/leader-requests.ts";
import type { Appender } from "../../replica/writes/appender.ts";
import { unappliedEntries } from "../../replica/writes/unapplied-entries.ts";
import type { ExpiredKey, Expiries } from "./expiries.ts";

interface DeletionsParts {
  readonly appender: Appender;
  readonly applier: Applier;
  readonly clock: Clock;
  readonly logClock: LogClock;
  readonly raft: RaftReader;
  readonly tail: LogTail;
}

/** The most steps of a search, which does not pause. They cover the prefixes that one transaction may read. */
const MAX_STEPS = 256;

/**
 * At the leader, deletes particular expired keys ahead of the rounds of `KeyExpiry`, because a read or a condition is about
 * to see them. The leader's clock decides here too.
 */
export class ExpiredDeletions implements Service {
  awaitedIndex: LogIndex | null = null;
  readonly #parts: DeletionsParts;
  readonly #expiries: Expiries;
  #term: Term = 0;
  /** The last index that `#expiring` covers. */
  #seen: LogIndex = 0;
  /** The unapplied entries that have expiring puts, in log order, each with its earliest expiry time. */
  readonly #expiring = new Map<LogIndex, number>();
  /** A lower bound on the times in `#expiring`. */
  #earliest = Number.POSITIVE_INFINITY;
  /** The indexes of the unapplied deletions, in log order and by `idOf`. Many requests may meet the same key. */
  readonly #deleting = new Map<string, LogIndex>();
  /** The reads' requests that are answered when their deletions are applied. */
  #requests: { readonly index: LogIndex; readonly term: Term; readonly respond: Respond }[] = [];

  constructor(parts: DeletionsParts, expiries: Expiries) {
    this.#parts = parts;
    this.#expiries = expiries;
  }

  /** Deletes those of a read's keys that have expired. Does not respond unless this node leads. */
  serve(keys: readonly string[], respond: Respond): void {
    const { clock, raft } = this.#parts;
    if (raft.role !== "Leader") return;
    const index = this.ensure(() => keys.map((key) => ({ key, isPrefix: false })), clock.now());
    // A string is the reason for a refusal. The sender asks again.
    if (typeof index === "string") return;
    this.#requests.push({ index, term: raft.term, respond });
    this.awaitedIndex = ANY_INDEX;
  }

  applied(): void {
    const { applier, raft } = this.#parts;
    // In another term, a different entry may have that index.
    const current = this.#requests.filter(({ term }) => term === raft.term);
    this.#requests = current.filter(({ index }) => index > applier.applied);
    if (this.#requests.length === 0) this.awaitedIndex = null;
    for (const { index, respond } of current) if (index <= applier.applied) respond(applier.applied);
  }

  /**
   * Makes sure that the log deletes the expired keys in the ranges. Returns the index after which they are gone, which is 0 if
   * there are none, or the reason why the caller must try again. `rangesOf` is called only while a key is due.
   */
  ensure(rangesOf: () => readonly KeyRange[], now: number): LogIndex | string {
    const time = this.#parts.logClock.lastWallTime;
    this.#followLog();
    if (Math.min(this.#earliest, this.#expiries.nextAt ?? Number.POSITIVE_INFINITY) > time) return 0;
    const ranges = rangesOf();
    if (ranges.length === 0) return 0;
    const found = this.#inUnappliedPuts(ranges, time);
    let steps = 0;
    for (const keys of this.#expiries.expiredIn(ranges, time)) {
      found.push(...keys);
      if (++steps > MAX_STEPS) break;
    }
    const fresh = new Map(
      found.map((one) => [idOf(one), one] as const).filter(([id]) => !this.#deleting.has(id)),
    );
    for (const keys of this.#expiries.inBatches([...fresh.values()])) {
      const result = this.#parts.appender.appendOwn(this.#expiries.deletionOf(keys), now);
      if (result.outcome === "refused") return result.reason;
      for (const one of keys) this.#deleting.set(idOf(one), result.index);
    }
    if (steps > MAX_STEPS) return "not-ready";
    return found.reduce((last, one) => Math.max(last, this.#deleting.get(idOf(one))!), 0);
  }

  /** Updates `#expiring` and `#deleting` for the entries that were appended or applied since the last call. */
  #followLog(): void {
    const { applier, raft } = this.#parts;
    if (this.#term !== raft.term) {
      this.#term = raft.term;
      this.#seen = 0;
      this.#expiring.clear();
      this.#deleting.clear();
    }
    for (const index of this.#expiring.keys()) {
      if (index > applier.applied) break;
      this.#expiring.delete(index);
    }
    for (const [id, index] of this.#deleting) {
      if (index > applier.applied) break;
      this.#deleting.delete(id);
    }
    for (const entry of unappliedEntries(this.#parts, this.#seen + 1)) {
      const at = this.#expiries.firstIn(entry);
      if (at === null) continue;
      this.#expiring.set(entry.index, at);
      this.#earliest = Math.min(this.#earliest, at);
    }
    this.#seen = raft.lastIndex;
  }

  /** Finds the puts that have expired before they are applied, as after a restart or when `update` keeps an expiry time. */
  #inUnappliedPuts(ranges: readonly KeyRange[], time: number): ExpiredKey[] {
    if (this.#earliest > time) return [];
    // The loop below recomputes the bound, which may still reflect applied entries.
    this.#earliest = Number.POSITIVE_INFINITY;
    const keys = new Set(ranges.map(({ key }) => key));
    const prefixes = ranges.filter(({ isPrefix }) => isPrefix);
    const isInRange = ({ key }: ExpiredKey) =>
      keys.has(key) || prefixes.some((one) => key.startsWith(one.key));
    const found: ExpiredKey[] = [];
    for (const [index, at] of this.#expiring) {
      this.#earliest = Math.min(this.#earliest, at);
      if (at > time) continue;
      for (const entry of unappliedEntries(this.#parts, index, index))
        found.push(...this.#expiries.expiredPuts(entry, time).filter(isInRange));
    }
    return found;
  }
}

function idOf({ key, revision }: ExpiredKey): string {
  return `${revision} ${key}`;
}
