import type { ErrorCode } from "../error-codes.ts";
import { RaftLiteError } from "../errors.ts";
import type { ReplyVerdict, RetryFacts } from "../protocol/retry.ts";
import { isInDoubt, isLasting, verdictOf } from "../protocol/retry.ts";
import type { IdempotencyKey } from "../storage/entry.ts";
import { MAX_ERROR_PAUSE_MS, MEMBER_IDS, ROUND_PAUSE_MS } from "./defaults.ts";
import { classifyError, forbidsRetry, unreachableError } from "./platform-error.ts";
import { isReload } from "./reload.ts";
import type { Stopwatch } from "./stopwatch.ts";

interface MemberProblem extends RetryFacts {
  readonly code: ErrorCode;
  readonly outcome: unknown;
}

export interface MemberReply<Answer> {
  readonly answer: Answer;
  /** Absent unless the answer is an error. */
  readonly problem?: MemberProblem | undefined;
  /**
   * The timestamp of the call's log entry, or the time at which the call was refused. Both come from the replicated log's
   * clock.
   */
  readonly time?: number | undefined;
}

export interface MemberAttempt {
  readonly member: string;
  /** The write's idempotency key. Absent for a read. */
  readonly call: IdempotencyKey | undefined;
  readonly timeoutMs: number;
  /** The remaining wait time of a blocking read. */
  readonly waitMs: number;
  /** Aborted when the attempt's answer is no longer needed. */
  readonly signal: AbortSignal;
}

export interface GroupRequest<Answer> {
  readonly name: string;
  readonly isWrite: boolean;
  /** The idempotency key that the client sent with its write. By default, the routing Worker creates one. */
  readonly call?: IdempotencyKey | undefined;
  readonly timeoutMs: number;
  /** Replaces `SILENCE_MS`, for a request that is slow and costly to repeat. */
  readonly silenceMs?: number | undefined;
  /** How long a blocking read may wait, in addition to the timeout. */
  readonly waitMs?: number;
  /** The signal of the client's request. */
  readonly signal?: AbortSignal;
  /** Sends one attempt to a member. Rejects if the platform fails. */
  send(attempt: MemberAttempt): Promise<MemberReply<Answer>>;
  /** Releases a response that arrived after another response was accepted. */
  discard?(answer: Answer): void;
}

/** Tracks the attempts to send one read or write to a group's members, and derives the final result from their replies. */
export class Attempts<Answer> {
  /** The answer for the client. */
  taken: MemberReply<Answer> | null = null;
  /** The member whose final reply was taken. */
  servedBy: string | null = null;
  /**
   * A reply saying that the write took effect, but that the member no longer has its result. It is kept only as a fallback,
   * because a pending attempt at another member may still return the result.
   */
  withoutResult: MemberReply<Answer> | null = null;
  /**
   * A reply saying that the idempotency key has expired, or expires too far ahead, by the group's clock. No further attempts
   * are started with that key. The reply is only a fallback, because a pending attempt may still return a result.
   */
  misdated: MemberReply<Answer> | null = null;
  readonly #request: GroupRequest<Answer>;
  readonly #call: IdempotencyKey | undefined;
  readonly #stopwatch: Stopwatch;
  readonly #onFailure: (member: string) => void;
  readonly #open = new Map<string, { readonly abort: AbortController; readonly ended: Promise<void> }>();
  /** Resolves when a response is accepted, or when no response is needed any more. */
  readonly #done = Promise.withResolvers<void>();
  /** The members whose newest attempt has ended with `no-leader`. */
  readonly #leaderless = new Set<string>();
  /** The members whose latest attempt failed with a persistent error, which will not clear during this request. */
  readonly #lasting = new Set<string>();
  /** The members that the platform has refused as overloaded or over a limit. They are not asked again. */
  readonly #barred = new Set<string>();
  /** The backoff of each member whose latest attempts failed with retryable platform errors. `until` is a time on `#stopwatch`. */
  readonly #pauses = new Map<string, { readonly nextMs: number; readonly until: number }>();
  readonly #refusers = new Set<string>();
  #isClosed = false;
  /** The latest error of an attempt that changed nothing (`#refused`), and of an attempt with an unknown outcome (`#unknown`). */
  #refused: MemberReply<Answer> | null = null;
  #unknown: MemberReply<Answer> | null = null;
  /** True if a finished attempt may have executed the write, or if its request may still reach a member. */
  #mayHaveWritten = false;
  #platformError: unknown;

  constructor(
    request: GroupRequest<Answer>,
    call: IdempotencyKey | undefined,
    stopwatch: Stopwatch,
    onFailure: (member: string) => void,
  ) {
    this.#call = call;
    this.#stopwatch = stopwatch;
    this.#request = request;
    this.#onFailure = onFailure;
  }

  get needsAnother(): boolean {
    if (MEMBER_IDS.every((id) => this.#lasting.has(id) || this.#barred.has(id))) return false;
    return this.taken === null && this.withoutResult === null && this.misdated === null;
  }

  /**
   * Whether the write may be retried with a new idempotency key, after the current key was rejected for its expiry time.
   * Deduplication does not work across keys, so it must be certain that no attempt with the current key has taken effect or
   * still can.
   */
  get mayBeReplaced(): boolean {
    return (
      this.taken === null &&
      this.withoutResult === null &&
      this.misdated?.time !== undefined &&
      this.#hasNotWritten
    );
  }

  isOpenAt(member: string): boolean {
    return this.#open.has(member);
  }

  mayAsk(member: string): boolean {
    const isPaused = this.#stopwatch.elapsedMs < (this.#pauses.get(member)?.until ?? 0);
    return !isPaused && !this.#open.has(member) && !this.#barred.has(member);
  }

  lacksLeader(member: string): boolean {
    return this.#leaderless.has(member);
  }

  /** Starts an attempt at `member`. Resolves when the attempt has ended. */
  start(member: string, timeoutMs: number, waitMs: number): Promise<void> {
    const abort = new AbortController();
    const attempt = {
      member,
      call: this.#call,
      timeoutMs: Math.max(1, Math.floor(timeoutMs)),
      waitMs,
      signal: abort.signal,
    };
    const ended = this.#send(attempt).then(
      (reply) => {
        this.#pauses.delete(member);
        this.#end(member, reply);
      },
      (error: unknown) => {
        this.#recordPlatformError(member, error);
        this.#end(member, null);
      },
    );
    this.#open.set(member, { abort, ended });
    this.#leaderless.delete(member);
    this.#lasting.delete(member);
    return ended;
  }

  /** Sends the attempt, and retries once after a hot reload, which is not a failure of the member. */
  async #send(attempt: MemberAttempt): Promise<MemberReply<Answer>> {
    try {
      return await this.#request.send(attempt);
    } catch (error) {
      if (!isReload(error) || this.#isClosed) throw error;
      this.#mayHaveWritten = true;
      return await this.#request.send(attempt);
    }
  }

  allEnded(): Promise<unknown> {
    return Promise.all([...this.#open.values()].map(({ ended }) => ended));
  }

  /** Waits until a response is accepted, `until` resolves, or `limitMs` have passed. */
  async wait(limitMs: number, until: Promise<unknown> = this.#done.promise): Promise<void> {
    if (this.taken === null)
      await this.#stopwatch.wait(Math.max(0, limitMs), Promise.race([this.#done.promise, until]));
  }

  #recordPlatformError(member: string, error: unknown): void {
    if (forbidsRetry(classifyError(error))) this.#barred.add(member);
    // Keep the most useful error for the client. An overload or limit error names the cause, so a later error such as a lost
    // connection does not replace it.
    if (this.#barred.size === 0 || this.#barred.has(member)) this.#platformError = error;
    const pauseMs = this.#pauses.get(member)?.nextMs ?? 0;
    const nextMs = Math.min(2 * Math.max(pauseMs, ROUND_PAUSE_MS), MAX_ERROR_PAUSE_MS);
    this.#pauses.set(member, { nextMs, until: this.#stopwatch.elapsedMs + pauseMs });
  }

  /** Records the end of an attempt. `reply` is null after a platform error. */
  #end(member: string, reply: MemberReply<Answer> | null): void {
    this.#open.delete(member);
    if (this.taken !== null || this.#isClosed) {
      if (reply !== null) this.#request.discard?.(reply.answer);
    } else if (reply === null) {
      this.#mayHaveWritten = true;
      this.#onFailure(member);
    } else {
      const verdict = verdictOf(reply.problem, reply.time !== undefined);
      if (verdict === "final") {
        this.servedBy = member;
        this.#take(reply);
      } else if (verdict === "result-lost") this.withoutResult = reply;
      else this.#recordError(member, reply, verdict);
    }
  }

  #recordError(member: string, reply: MemberReply<Answer>, verdict: ReplyVerdict): void {
    const problem = reply.problem!;
    const isUnknown = isInDoubt(problem);
    this.#mayHaveWritten ||= isUnknown;
    if (verdict === "misdated") {
      if (this.misdated === null || reply.time !== undefined) this.misdated = reply;
      return;
    }
    if (isUnknown) this.#unknown = reply;
    else this.#refused = reply;
    if (isLasting(problem)) this.#lasting.add(member);
    if (problem.code === "no-leader") this.#leaderless.add(member);
    if (verdict === "unavailable") {
      this.#onFailure(member);
      return;
    }
    // One member's rejection may be specific to that member, so wait for a second one before returning it. A rejection that
    // says "not executed" is returned only if no other attempt may have executed the write.
    this.#refusers.add(member);
    if (this.#refusers.size > 1 && (isUnknown || this.#hasNotWritten)) this.#take(reply);
  }

  #take(reply: MemberReply<Answer>): void {
    this.taken = reply;
    this.#done.resolve();
    // If this reply is a success, the request was valid, and the members that rejected it were at fault. Mark them as
    // failed, so that later requests try them last.
    if (reply.problem === undefined) for (const member of this.#refusers) this.#onFailure(member);
  }

  get #hasNotWritten(): boolean {
    return !this.#request.isWrite || (!this.#mayHaveWritten && this.#open.size === 0);
  }

  /**
   * Returns the final response, or throws. The client is told that nothing was executed (outcome `none`) only if that is
   * certain for every attempt.
   */
  conclude(): Answer {
    const { misdated } = this;
    // If Cloudflare rejects requests to two members (overload or a limit), the third has no quorum and can only report "no
    // leader". Ignore its error, so that the client gets Cloudflare's error, which names the cause.
    const [refused, unknown] = this.#barred.size > 1 ? [null, null] : [this.#refused, this.#unknown];
    const reply = this.taken ?? this.withoutResult ?? (this.#hasNotWritten ? (misdated ?? refused) : null);
    if (reply !== null) return reply.answer;
    if (misdated !== null) throw misdatedError(misdated);
    if (unknown !== null) return unknown.answer;
    throw unansweredError(this.#request.isWrite, this.#platformError);
  }

  close(): void {
    this.#isClosed = true;
    this.#done.resolve();
    for (const { abort } of this.#open.values()) abort.abort();
  }
}

function misdatedError({ problem, time }: MemberReply<unknown>): RaftLiteError {
  const message =
    "the call's deadline is inconsistent with the log's clock; an earlier attempt may have been executed";
  const details = { outcome: "unknown", ...(time !== undefined && { time }) };
  return new RaftLiteError(problem!.code, message, { status: 503, details });
}

export function unansweredError(isWrite: boolean, cause: unknown): RaftLiteError {
  const message = `none of the contacted members responded${isWrite ? "; the write may have been carried out" : ""}`;
  return unreachableError(message, isWrite ? "unknown" : "none", cause);
}
