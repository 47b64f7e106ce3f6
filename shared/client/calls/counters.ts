import type { Ticket } from "../call-order.ts";
import { CallOrder, isNode } from "../call-order.ts";
import { sleep } from "../deadline.ts";
import { badInput, notDone, rethrowWriteError } from "../errors.ts";
import type { Caller } from "../transport/call.ts";
import { Pacing, pauseAfter } from "./counter-pacing.ts";
import type { Entry } from "./entry.ts";
import { expiryFields } from "./expiry.ts";
import { checkKey, shown } from "./input.ts";
import { getCall } from "./reads.ts";
import { usableEntry } from "./take.ts";
import type { Increment } from "./waiting-increments.ts";
import { WaitingIncrements } from "./waiting-increments.ts";
import { writeCall } from "./writes.ts";

export interface IncrementOptions {
  /** The amount to add: a safe integer other than 0. Default: 1. */
  readonly by?: number | undefined;
  /** The key's TTL if this call creates it, from 1 s to 10 years. An existing key keeps its expiry. */
  readonly expireInMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The timeout for this call, including retries. */
  readonly timeoutMs?: number | undefined;
}

/**
 * A client's increments. An attempt reads the key, and writes the sum of all waiting calls under a `cas`. Its idempotency key
 * makes that write take effect once. The calls join another write only after a conflict, which proves that this one had no
 * effect.
 */
export class Counters {
  /** The keys that have an attempt running. Null except on Node: in Workers, a request must not await another's promise. */
  readonly #shared = isNode() ? new Map<string, WaitingIncrements>() : null;
  /** Where calls cannot share writes, they take turns after a conflict. */
  readonly #contended = new CallOrder();
  readonly #pacing = new Pacing();
  readonly #pause: typeof sleep;

  constructor(pause: typeof sleep = sleep) {
    this.#pause = pause;
  }

  increment(caller: Caller, key: string, { by = 1, expireInMs, signal }: IncrementOptions): Promise<number> {
    checkKey(key);
    if (!Number.isSafeInteger(by) || by === 0)
      throw badInput("bad-value", `by must be a safe integer other than 0, got ${shown(by)}`);
    expiryFields({ expireInMs });
    signal?.throwIfAborted();
    const running = this.#shared?.get(key);
    const waiting = running ?? new WaitingIncrements(caller);
    const result = waiting.add(by, expireInMs, caller.timeoutMs, signal);
    if (running === undefined) void this.#run(caller, key, waiting);
    return result;
  }

  /** Makes attempts until no call waits. Never rejects. */
  async #run(caller: Caller, key: string, waiting: WaitingIncrements): Promise<void> {
    this.#shared?.set(key, waiting);
    let ticket: Ticket | undefined;
    let conflicts = 0;
    let pauseMs = 0;
    for (let [first] = waiting.remaining(); first !== undefined; [first] = waiting.remaining()) {
      if (this.#shared === null && (conflicts > 0 || this.#contended.has(key))) {
        ticket ??= this.#contended.enter(key);
        // After a timeout or abort, the call has already been rejected.
        await ticket.untilFirst(first.deadline.signal).catch(() => undefined);
      }
      // A pause for other clients must leave time for the attempt.
      pauseMs = Math.max(pauseMs, Math.min(this.#pacing.waitMs(key), first.deadline.remainingMs / 2));
      if (pauseMs >= 1) await this.#pause(pauseMs, first.deadline.signal);
      const startedAt = performance.now();
      conflicts = (await this.#attempt(caller, key, waiting)) === "conflict" ? conflicts + 1 : 0;
      pauseMs = pauseAfter(conflicts, performance.now() - startedAt, caller.nodes.logTime());
    }
    ticket?.leave();
    this.#shared?.delete(key);
  }

  async #attempt(caller: Caller, key: string, waiting: WaitingIncrements): Promise<"conflict" | undefined> {
    const startedAt = performance.now();
    // The calls that a failure concerns. What the read finds may be older than a call that arrives during it.
    let calls = waiting.remaining();
    try {
      const entry = usableEntry((await waiting.send(calls, getCall(key))).rows[0]);
      let count = entry === null ? 0 : countOf(entry);
      const numbers = new Map<Increment, number>();
      for (const call of waiting.remaining()) {
        if (Number.isSafeInteger(count + call.by)) {
          count += call.by;
          numbers.set(call, count);
        } else if (numbers.size > 0) break;
        else if (calls.includes(call))
          waiting.reject([call], notANumber(key, `plus ${call.by} would not be`));
      }
      calls = [...numbers.keys()];
      if (calls.length === 0) return;
      const cas = entry?.modifyIndex ?? 0;
      const kept = entry && { flags: entry.exactFlags, expiresAtMs: entry.expiresAt?.getTime() };
      const put = { put: key, value: String(count), cas, ...(kept ?? { expireInMs: calls[0]!.expireInMs }) };
      const { ok, modifyIndex } = await waiting.send(calls, writeCall(put)).catch(rethrowWriteError);
      if (!ok) return "conflict";
      this.#pacing.record(key, cas, modifyIndex, performance.now() - startedAt, caller.nodes.logTime());
      for (const [call, number] of numbers) waiting.resolve(call, number);
    } catch (error) {
      waiting.reject(calls, error);
    }
    return;
  }
}

function countOf({ key, value }: Entry): number {
  // A safe integer has at most 17 characters.
  const text = String.fromCharCode(...value.subarray(0, 18));
  const count = Number(text);
  if (Number.isSafeInteger(count) && String(count) === text) return count;
  throw notANumber(key, "is not");
}

function notANumber(key: string, verb: string): Error {
  const message = `the value of ${JSON.stringify(key)} ${verb} a safe integer; a counter is plain decimal text, such as 42 or -7`;
  return notDone(409, "not-a-number", message);
}
