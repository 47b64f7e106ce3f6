import type { CallId } from "../protocol/call-id.ts";
import { createCallId, MIN_KEPT_MS, TIME_HEADER } from "../protocol/call-id.ts";
import { hasRetryRule } from "../protocol/retry.ts";
import type { Exchanged } from "./exchange.ts";
import type { KnownNode, Nodes } from "./nodes.ts";
import type { RetryVerdict } from "./verdict.ts";

/** Together with `MARGIN_MS` this stays below the longest lifetime that a node accepts (MAX_CALL_MS). */
export const MAX_LIFETIME_MS = 300_000;
/** Allows for an estimate of the log's time that is behind. */
const MARGIN_MS = 5_000;
/** For this time a node of an earlier release gets writes without a call id. After that it may have been upgraded. */
const PLAIN_WRITES_MS = 30_000;

/**
 * What a write does after a request without a result:
 *
 * - `resend`: it asks the same node again at once, with a new call or without one.
 * - `last-round`: this node cannot give the result, and never will. It asks the others once, and then gives up.
 * - `retry`: it follows the verdict.
 */
export type NextStep = "resend" | "last-round" | "retry";

/**
 * Chooses the call id for each request of one write. All requests with the same call take effect once, and get the
 * first result (shared/protocol/call-id.ts). Nodes of an earlier release refuse a call. They get *plain* requests, each of which
 * can take effect.
 *
 * The write switches to another call, or to a plain request, only if its call has certainly had no effect, or if the
 * caller allows a second effect. A copy that a proxy may have sent does not prevent the switch, but counts for the
 * reported outcome.
 */
export class WriteCalls {
  readonly #nodes: Nodes;
  #mayRepeat: boolean;
  #call: CallId | null = null;
  /** When the current call was created, by the monotonic clock. */
  #createdAt = 0;
  /** The current call was dated by this machine's clock, because no reply had given the log's time yet. */
  #isDateGuessed = false;
  /**
   * The calls that a node has refused for a reason of its own, such as a missing leader. A proxy may have sent the same
   * request to another node first, so only the log can tell whether they took effect.
   */
  #unproven: readonly CallId[] = [];
  /** A request of the current call may have taken effect. */
  #isCallUnknown = false;
  /** A plain request, or one of an earlier call, may have taken effect. The current call cannot deduplicate that. */
  isOtherUnknown = false;
  /** The cluster's level has no calls yet. */
  #isLevelTooLow = false;

  /** `mayRepeat`: a second effect is impossible or allowed. */
  constructor(nodes: Nodes, mayRepeat: boolean) {
    this.#nodes = nodes;
    this.#mayRepeat = mayRepeat;
  }

  /** The write may have taken effect, or may yet. */
  get isUnknown(): boolean {
    return this.#isCallUnknown || this.isOtherUnknown || this.#unproven.length > 0;
  }

  /** The longest wait for one node. A wrong date must be found while the nodes still keep the call's id. */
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

  get #mayLeaveCall(): boolean {
    return !this.#isCallUnknown || this.#mayRepeat;
  }

  /** The call for the next request; null: it is plain. */
  callFor(node: KnownNode, remainingMs: number): CallId | null {
    const isPlain = this.#isLevelTooLow || performance.now() < node.plainUntil;
    if (isPlain && this.#mayLeaveCall) {
      this.#leaveCall();
      return null;
    }
    if (this.#call !== null) return this.#call;
    this.#createdAt = performance.now();
    this.#isDateGuessed = !this.#nodes.knowsLogTime;
    const lifetimeMs = Math.min(remainingMs, MAX_LIFETIME_MS) + MARGIN_MS;
    this.#call = createCallId(Math.ceil(this.#nodes.logTime() + lifetimeMs));
    return this.#call;
  }

  #leaveCall(): void {
    this.isOtherUnknown ||= this.#isCallUnknown;
    this.#isCallUnknown = false;
    this.#call = null;
  }

  /** Learns the log's time from a reply, and returns whether the reply has it. */
  readTime(exchanged: Exchanged): boolean {
    const text = exchanged.type === "reply" ? exchanged.reply.headers.get(TIME_HEADER) : null;
    if (text === null || !/^\d{1,14}$/.test(text)) return false;
    this.#nodes.recordLogTime(Number(text));
    return true;
  }

  /** Records a request that has ended and may have taken effect. `call`: the call that it carried. */
  recordUnknown(call: CallId | null): void {
    if (call === null) this.isOtherUnknown = true;
    else this.#isCallUnknown = true;
  }

  /** A request with the current call was answered by an error. `hasTime`: the reply has the log's time. */
  recordError(
    node: KnownNode,
    { code, status, outcome, again, replyStatus }: RetryVerdict,
    hasTime: boolean,
  ): NextStep {
    // A program's own error may have any code. It has the log's time, and with 5xx the outcome `applied`.
    if (hasRetryRule(code, "for-result-only") && outcome === "applied" && !hasTime) {
      this.#isCallUnknown = true;
      this.#mayRepeat = false;
      return "last-round";
    }
    if (hasRetryRule(code, "with-new-call-id") && status >= 500 && outcome !== "applied") {
      const wasUnproven = this.#isCallUnproven;
      if (hasTime && code === "call-expired") this.#recordExpired();
      else this.#recordUnproven();
      if (!hasTime || !this.#mayLeaveCall) return "last-round";
      // The next call's condition may fail because of a forgotten copy of this one.
      if (code === "call-expired" && wasUnproven && this.#isCallUnproven) this.isOtherUnknown = true;
      this.#leaveCall();
      return "resend";
    }
    if (hasTime && outcome !== "unknown") {
      // The error is the call's result, so it holds for all of its requests.
      this.#isCallUnknown = false;
      this.#recordProven();
      this.#leaveCall();
      return "retry";
    }
    if (outcome !== "none") return "retry";
    // A refusal that is worth a retry is not one that every node would give.
    if (again && replyStatus !== null) this.#recordUnproven();
    if (!hasRetryRule(code, "without-call-id")) return "retry";
    // The timeout is a write's only parameter, and it carries the call. So this error means that the node does not know
    // calls.
    if (code === "bad-parameter") node.plainUntil = performance.now() + PLAIN_WRITES_MS;
    else this.#isLevelTooLow = true;
    return this.#mayLeaveCall ? "resend" : "last-round";
  }

  /**
   * A node has applied the log beyond the call's end, and does not know its id. So the call has had no effect, unless the
   * node has forgotten the id. Each of two facts rules that out: the call is younger than `MIN_KEPT_MS`, or it had expired
   * before it was created. The first can fail at a restarted node, and the second if the leader's clock steps ahead. So a
   * request that is known to be unanswered needs both.
   */
  #recordExpired(): void {
    const isStillKept = this.#ageMs < MIN_KEPT_MS;
    const wasNeverValid = this.#isDateGuessed && this.#nodes.logTime() - this.#ageMs > this.#call!.until;
    if (isStillKept && wasNeverValid) this.#isCallUnknown = false;
    if (isStillKept || wasNeverValid) this.#recordProven();
    else this.#recordUnproven();
  }

  #recordUnproven(): void {
    if (!this.#isCallUnproven) this.#unproven = [...this.#unproven, this.#call!];
  }

  #recordProven(): void {
    this.#unproven = this.#unproven.filter((call) => call !== this.#call);
  }
}
