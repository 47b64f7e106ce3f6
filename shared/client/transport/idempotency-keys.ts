import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import { createIdempotencyKey, MIN_KEPT_MS, TIME_HEADER } from "../../protocol/idempotency-key.ts";
import { hasRetryRule } from "../../protocol/retry.ts";
import type { Reply } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";
import type { RetryVerdict } from "./verdict.ts";

/**
 * The longest lifetime of an idempotency key. With `MARGIN_MS` added, it stays below the limit that a node accepts
 * (MAX_CALL_MS).
 */
export const MAX_LIFETIME_MS = 300_000;
/** Extra lifetime for an idempotency key, in case the client's estimate of the cluster's clock is behind. */
const MARGIN_MS = 5_000;

/** Records the cluster's clock from a response's time header. Returns false if there is no valid header. */
export function readLogTime(nodes: Nodes, { headers }: Reply): boolean {
  const text = headers.get(TIME_HEADER);
  if (text === null || !/^\d{1,14}$/.test(text)) return false;
  nodes.recordLogTime(Number(text));
  return true;
}

/**
 * The next step of a write after a failed attempt:
 *
 * - `resend`: retry on the same node at once, with a new idempotency key.
 * - `last-round`: this node will never return the result. Try each other node once, then give up.
 * - `retry`: do what the `RetryVerdict` says.
 */
export type NextStep = "resend" | "last-round" | "retry";

/**
 * Chooses the idempotency key for each request of one write. All requests with the same idempotency key take effect once, and
 * get the first result (shared/protocol/idempotency-key.ts).
 *
 * The write switches to a new idempotency key only if its current key has certainly had no effect, or if the
 * caller allows a second execution. A possible duplicate from a proxy does not prevent the switch, but affects the reported
 * outcome.
 */
export class WriteCalls {
  readonly #nodes: Nodes;
  #mayRepeat: boolean;
  #call: IdempotencyKey | null = null;
  /** When the current idempotency key was created, by the monotonic clock. */
  #createdAt = 0;
  /**
   * True if the current idempotency key's expiry is based on this machine's clock, because no response had reported the
   * cluster's clock yet.
   */
  #isDateGuessed = false;
  /**
   * The idempotency keys that a node rejected for a local reason, such as having no leader. That does not prove that they had
   * no effect, because a proxy may have sent the same request to another node first. Only a result from the Raft log settles
   * them.
   */
  #unproven: readonly IdempotencyKey[] = [];
  /** True if a request with the current idempotency key may have taken effect. */
  #isCallUnknown = false;
  /** True if a request with an earlier idempotency key may have taken effect. The current key cannot deduplicate it. */
  isOtherUnknown = false;
  #cluster: string | null = null;

  /** `mayRepeat` is true if the write cannot execute twice, or if the caller allows it to. */
  constructor(nodes: Nodes, mayRepeat: boolean) {
    this.#nodes = nodes;
    this.#mayRepeat = mayRepeat;
  }

  /** The write may have taken effect, or may yet. */
  get isUnknown(): boolean {
    return this.#isCallUnknown || this.isOtherUnknown || this.#unproven.length > 0;
  }

  /**
   * The timeout for one attempt. It is short while the idempotency key's expiry is based on this machine's clock, which may
   * be so far behind that the key is already expired. The client can safely replace such a key only if it finds out within
   * `MIN_KEPT_MS` (see `#recordExpired`).
   */
  get maxWaitMs(): number {
    const mayCorrect = this.#call !== null && this.#isDateGuessed && this.#ageMs < MIN_KEPT_MS;
    return mayCorrect ? MIN_KEPT_MS / 2 : Number.POSITIVE_INFINITY;
  }

  get #ageMs(): number {
    return performance.now() - this.#createdAt;
  }

  get #isCallUnproven(): boolean {
    return this.#unproven.includes(this.#call!);
  }

  /** Returns the idempotency key for the next request. */
  callFor(remainingMs: number): IdempotencyKey {
    if (this.#call !== null) return this.#call;
    this.#createdAt = performance.now();
    this.#isDateGuessed = !this.#nodes.knowsLogTime;
    const lifetimeMs = Math.min(remainingMs, MAX_LIFETIME_MS) + MARGIN_MS;
    this.#call = createIdempotencyKey(Math.ceil(this.#nodes.logTime() + lifetimeMs));
    return this.#call;
  }

  /** Returns the cluster for the next request. A write that one cluster may have executed does not follow a restore. */
  nextCluster(): string | null {
    if (this.#cluster === null || !(this.#isCallUnknown || this.isOtherUnknown))
      this.#cluster = this.#nodes.clusters.own;
    return this.#cluster;
  }

  #leaveCall(): void {
    this.isOtherUnknown ||= this.#isCallUnknown;
    this.#isCallUnknown = false;
    this.#call = null;
  }

  /** Records that a request may have taken effect. */
  recordUnknown(): void {
    this.#isCallUnknown = true;
  }

  /**
   * Records an error response to the current idempotency key, and returns what to do next. `hasTime`: the response has the
   * header with the cluster's clock. `hasOpenAttempt`: another request with this key is open, and was recorded as unknown.
   */
  recordError(
    { code, status, outcome, again, replyStatus }: RetryVerdict,
    hasTime: boolean,
    hasOpenAttempt: boolean,
  ): NextStep {
    // Recognise the node's own errors about the idempotency key, such as `result-lost`. The code alone is not enough, because a
    // custom state machine may throw the same codes. A state machine's errors differ in that they carry the time header, and
    // have the outcome `applied` if their status is 5xx.
    if (hasRetryRule(code, "for-result-only") && outcome === "applied" && !hasTime) {
      this.#isCallUnknown = true;
      this.#mayRepeat = false;
      return "last-round";
    }
    if (hasRetryRule(code, "with-new-key") && status >= 500 && outcome !== "applied") {
      const wasUnproven = this.#isCallUnproven;
      if (hasTime && code === "call-expired") this.#recordExpired();
      else this.recordUnproven();
      const mayLeaveCall = !this.#isCallUnknown || (this.#mayRepeat && !hasOpenAttempt);
      if (!hasTime || !mayLeaveCall) return "last-round";
      // A proxy's duplicate with the expired key may have been executed, and the nodes may have forgotten it since. Remember
      // that, so that a failed `cas` under the new key is reported as an unknown outcome and not as a conflict.
      if (code === "call-expired" && wasUnproven && this.#isCallUnproven) this.isOtherUnknown = true;
      this.#leaveCall();
      return "resend";
    }
    if (hasTime && outcome !== "unknown") {
      // This error is the stored result for the idempotency key, so it also settles every earlier request with that key.
      this.#isCallUnknown = false;
      this.#recordProven();
      this.#leaveCall();
      return "retry";
    }
    // A retryable rejection, such as `no-leader`, shows only that this node did not execute the write. A proxy may also have
    // sent the request to another node, which accepted it.
    if (outcome === "none" && again && replyStatus !== null) this.recordUnproven();
    return "retry";
  }

  /**
   * Handles `call-expired`: a node has applied the log beyond the idempotency key's expiry and does not know the key. So the
   * call had no effect, unless the node has forgotten the key. Either of two facts rules that out: the key is younger than
   * `MIN_KEPT_MS`, or it was already expired when it was created. The first is unreliable on a restarted node, and the
   * second if the leader's clock jumps ahead. So both facts are required if an earlier request went unanswered.
   */
  #recordExpired(): void {
    const isStillKept = this.#ageMs < MIN_KEPT_MS;
    const wasNeverValid = this.#isDateGuessed && this.#nodes.logTime() - this.#ageMs > this.#call!.until;
    if (isStillKept && wasNeverValid) this.#isCallUnknown = false;
    if (isStillKept || wasNeverValid) this.#recordProven();
    else this.recordUnproven();
  }

  /** Records a rejection that holds only for the node that has sent it. */
  recordUnproven(): void {
    if (!this.#isCallUnproven) this.#unproven = [...this.#unproven, this.#call!];
  }

  #recordProven(): void {
    this.#unproven = this.#unproven.filter((call) => call !== this.#call);
  }
}
