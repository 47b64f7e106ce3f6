import { RaftLiteError } from "../../shared/errors.ts";
import type { CallId } from "../../shared/storage/entry.ts";
import { within } from "../within.ts";
import {
  ASKED_LAST_MS,
  CALL_MARGIN_MS,
  LAST_ANSWER_MS,
  LONGEST_ATTEMPT_MS,
  MOST_TROUBLED_GROUPS,
  ROUND_PAUSE_MS,
  SILENCE_MS,
} from "./defaults.ts";
import { MEMBER_IDS } from "./places.ts";

/**
 * Brings one request to a member of its group that can serve it: A, then B, then C, and round again. A write is a call with
 * an id, which takes effect once. So the Worker may ask the next member while an earlier one is silent.
 */

/** What an error of a member says. */
export interface MemberProblem {
  readonly code: string;
  readonly status: number;
  /** `none`: this attempt has certainly changed nothing. */
  readonly outcome: unknown;
  /** true: the error is the result of the command. */
  readonly applied?: unknown;
}

export interface MemberReply<Answer> {
  readonly answer: Answer;
  /** Absent unless the answer is an error. */
  readonly problem?: MemberProblem | undefined;
}

export interface MemberAttempt {
  readonly member: string;
  readonly timeoutMs: number;
  /** What is left of a blocking read's wait. */
  readonly waitMs: number;
  /** Aborted when the attempt's answer is no longer needed. */
  readonly signal: AbortSignal;
}

export interface GroupRequest<Answer> {
  readonly name: string;
  readonly isWrite: boolean;
  readonly timeoutMs: number;
  /** How long a blocking read may wait, in addition. */
  readonly waitMs?: number;
  /** The client's. */
  readonly signal?: AbortSignal;
  /** Rejects for an error of the platform. */
  send(attempt: MemberAttempt): Promise<MemberReply<Answer>>;
  /** Frees an answer that came after another one was taken. */
  discard?(answer: Answer): void;
}

/** A write that the Worker gives up after `timeoutMs`. */
export function createCall(timeoutMs: number): CallId {
  return { id: crypto.randomUUID(), until: Date.now() + timeoutMs + CALL_MARGIN_MS };
}

/**
 * Refusals by one member's state at one moment. They say that a write was not carried out, which holds only if no other
 * attempt may have carried it out. All other answers below 500 are the same for every attempt.
 */
const PASSING_REFUSALS = ["overloaded", "storage-full", "not-leader", "unknown-command", "bad-configuration"];

export class Failover {
  /** When a member has last failed, by group. The group with the oldest failure is first. */
  readonly #failures = new Map<string, Map<string, number>>();

  /** Resolves with a member's answer, which may be an error. Rejects if no member has given one that is true. */
  async ask<Answer>(request: GroupRequest<Answer>): Promise<Answer> {
    const { name, timeoutMs, waitMs = 0, signal } = request;
    const waitUntil = Date.now() + waitMs;
    let deadline = Date.now() + timeoutMs;
    const attempts = new Attempts(request, (member) => this.#recordFailure(name, member));
    const order = this.#order(name);
    const hasTime = () => attempts.taken === null && Date.now() < deadline && signal?.aborted !== true;
    const abort = () => attempts.close();
    signal?.addEventListener("abort", abort);
    try {
      for (let turn = 0; hasTime() && attempts.withoutResult === null; turn++) {
        const member = order[turn % order.length]!;
        const startedAt = Date.now();
        const leftToWait = Math.max(0, waitUntil - startedAt);
        if (!attempts.isOpenAt(member)) {
          const ended = attempts.start(
            member,
            Math.min(LONGEST_ATTEMPT_MS, timeoutMs, deadline - Date.now()),
            leftToWait,
          );
          await attempts.wait(leftToWait + Math.min(SILENCE_MS, deadline - startedAt), ended);
          // The time that a blocking read has waited for a change does not count against the limit.
          if (!attempts.lacksLeader(member)) deadline += Math.min(leftToWait, Date.now() - startedAt);
          if (attempts.isOpenAt(member) && hasTime()) this.#recordFailure(name, member);
        }
        if (turn % order.length === order.length - 1 && hasTime())
          await attempts.wait(Math.min(ROUND_PAUSE_MS, deadline - Date.now()));
      }
      await attempts.wait(Math.max(0, deadline - Date.now()) + LAST_ANSWER_MS, attempts.allEnded());
      return attempts.conclude();
    } finally {
      signal?.removeEventListener("abort", abort);
      attempts.close();
    }
  }

  /** A, B, C, but those last that have failed lately. */
  #order(name: string): string[] {
    const failures = this.#failures.get(name);
    const now = Date.now();
    const hasFailed = (member: string) =>
      Math.abs(now - (failures?.get(member) ?? Number.NEGATIVE_INFINITY)) < ASKED_LAST_MS;
    if (!MEMBER_IDS.some(hasFailed)) this.#failures.delete(name);
    return MEMBER_IDS.toSorted((a, b) => Number(hasFailed(a)) - Number(hasFailed(b)));
  }

  #recordFailure(name: string, member: string): void {
    const failures = this.#failures.get(name) ?? new Map<string, number>();
    this.#failures.delete(name);
    this.#failures.set(name, failures.set(member, Date.now()));
    if (this.#failures.size > MOST_TROUBLED_GROUPS)
      this.#failures.delete(this.#failures.keys().next().value!);
  }
}

/** The attempts of one request, and what they say together. */
class Attempts<Answer> {
  /** The answer for the client. */
  taken: MemberReply<Answer> | null = null;
  /** The call has taken effect, and a member no longer has its result. An open attempt may still bring that. */
  withoutResult: MemberReply<Answer> | null = null;
  readonly #request: GroupRequest<Answer>;
  readonly #onFailure: (member: string) => void;
  readonly #open = new Map<string, { readonly abort: AbortController; readonly ended: Promise<void> }>();
  /** Resolves when an answer is taken, or none is needed any more. */
  readonly #done = Promise.withResolvers<void>();
  /** The members whose newest attempt has ended with `no-leader`. */
  readonly #leaderless = new Set<string>();
  #isClosed = false;
  /** The newest error of an attempt that has changed nothing, and of one that may have. */
  #refused: MemberReply<Answer> | null = null;
  #unknown: MemberReply<Answer> | null = null;
  /** An attempt that has ended may have carried out the write. */
  #mayHaveWritten = false;
  #platformError: unknown;

  constructor(request: GroupRequest<Answer>, onFailure: (member: string) => void) {
    this.#request = request;
    this.#onFailure = onFailure;
  }

  isOpenAt(member: string): boolean {
    return this.#open.has(member);
  }

  lacksLeader(member: string): boolean {
    return this.#leaderless.has(member);
  }

  /** Resolves when the attempt has ended. */
  start(member: string, timeoutMs: number, waitMs: number): Promise<void> {
    const abort = new AbortController();
    const attempt = { member, timeoutMs: Math.max(1, Math.floor(timeoutMs)), waitMs, signal: abort.signal };
    const ended = (async () => await this.#request.send(attempt))().then(
      (reply) => this.#end(member, reply),
      (error: unknown) => {
        this.#platformError = error;
        this.#end(member, null);
      },
    );
    this.#open.set(member, { abort, ended });
    this.#leaderless.delete(member);
    return ended;
  }

  allEnded(): Promise<unknown> {
    return Promise.all([...this.#open.values()].map(({ ended }) => ended));
  }

  /** Waits until an answer is taken, `until` resolves, or `limitMs` have passed. */
  async wait(limitMs: number, until: Promise<unknown> = this.#done.promise): Promise<void> {
    if (this.taken === null) await within(Math.max(0, limitMs), Promise.race([this.#done.promise, until]));
  }

  /** `reply` null: the platform has failed. */
  #end(member: string, reply: MemberReply<Answer> | null): void {
    this.#open.delete(member);
    if (this.taken !== null || this.#isClosed) {
      if (reply !== null) this.#request.discard?.(reply.answer);
    } else if (reply?.problem?.code === "result-lost") {
      this.withoutResult = reply;
    } else if (reply !== null && this.#isFinal(reply.problem)) {
      this.taken = reply;
      this.#done.resolve();
    } else {
      const isUnknown = reply === null || reply.problem?.outcome === "unknown";
      this.#mayHaveWritten ||= isUnknown;
      if (isUnknown) this.#unknown = reply ?? this.#unknown;
      else this.#refused = reply;
      if (reply?.problem?.code === "no-leader") this.#leaderless.add(member);
      this.#onFailure(member);
    }
  }

  #isFinal(problem: MemberProblem | undefined): boolean {
    if (problem === undefined || problem.applied === true) return true;
    // A new command waits until the leader has heard of all members' versions, or has given up on a silent one.
    if (problem.status === 503 || problem.code === "older-members") return false;
    return !PASSING_REFUSALS.includes(problem.code) || this.#hasNotWritten;
  }

  get #hasNotWritten(): boolean {
    return !this.#request.isWrite || (!this.#mayHaveWritten && this.#open.size === 0);
  }

  /** The outcome is `none` only if it was so for every attempt. */
  conclude(): Answer {
    const reply =
      this.taken ?? this.withoutResult ?? (this.#hasNotWritten ? this.#refused : null) ?? this.#unknown;
    if (reply !== null) return reply.answer;
    throw unansweredError(this.#request.isWrite, this.#platformError);
  }

  close(): void {
    this.#isClosed = true;
    this.#done.resolve();
    for (const { abort } of this.#open.values()) abort.abort();
  }
}

export function unansweredError(isWrite: boolean, cause: unknown): RaftLiteError {
  const message = `no member that was asked has answered${isWrite ? "; the write may have been carried out" : ""}`;
  const details = { outcome: isWrite ? "unknown" : "none" };
  return new RaftLiteError("node-unreachable", message, { status: 503, details, cause });
}
