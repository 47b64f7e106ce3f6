import type { NodeTrace } from "../../replica/observe/events.ts";

type RefusedTrace = Extract<NodeTrace, { type: "refused" }>;

/** A refused peer keeps retrying, so its refusal is logged only once a minute. */
const SAY_AGAIN_AFTER_MS = 60_000;
/** Limits the number of remembered refusals, because unknown callers can send any number of different names. */
const MAX_REMEMBERED = 100;

/** Rate-limits the log lines for repeated refusals. */
export class RefusalFilter {
  /** When each refusal was last logged, oldest first. */
  readonly #saidAt = new Map<string, number>();

  admit(refusal: RefusedTrace, now: number): boolean {
    const key = JSON.stringify([refusal.code, refusal.peer, refusal.address]);
    const saidAt = this.#saidAt.get(key);
    if (saidAt !== undefined && now - saidAt < SAY_AGAIN_AFTER_MS) return false;
    this.#saidAt.delete(key);
    this.#saidAt.set(key, now);
    const [oldest] = this.#saidAt.keys();
    if (this.#saidAt.size > MAX_REMEMBERED) this.#saidAt.delete(oldest!);
    return true;
  }
}
