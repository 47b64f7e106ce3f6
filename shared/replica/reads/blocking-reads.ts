import type { RaftLiteError } from "../../errors.ts";
import type { Due } from "../deadline-queue.ts";
import { DeadlineQueue } from "../deadline-queue.ts";
import { overloadedError } from "../refusals.ts";
import type { Subscribe, WaitEnd, WaitOptions } from "../requests.ts";
import type { EventHandlers, Service } from "../services.ts";
import { NEVER } from "../services.ts";

interface Wait extends Due {
  readonly resolve: (end: WaitEnd) => void;
  readonly reject: (error: RaftLiteError) => void;
  readonly signal: AbortSignal | undefined;
  readonly onAbort: () => void;
  unsubscribe: () => void;
}

/**
 * Clients that wait for a change of the state machine. The state machine wakes them, because only it knows what each
 * waits for. A deadline, a leader change or a shutdown also ends a wait.
 *
 * A wait ends at once, but the client's code runs after the turn. So it never interrupts the applying of entries.
 */
export class BlockingReads implements Service {
  dueAt: number = NEVER;
  readonly on: EventHandlers = {
    leader: () => this.endAll("leader-change"),
    draining: () => this.endAll("stopping"),
    reject: (errorOf) => this.rejectAll(errorOf("none")),
  };
  readonly #limit: number;
  readonly #blockingReads = new DeadlineQueue<Wait>();
  readonly #counters = { started: 0, woken: 0 };

  /** `limit` is the maximum number of concurrent blocking reads. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  get count(): number {
    return this.#blockingReads.size;
  }

  get counters(): { readonly started: number; readonly woken: number } {
    return this.#counters;
  }

  /**
   * Starts a blocking read, and resolves with the reason why it ended. Rejects with `overloaded` if too many are waiting,
   * with any error that `subscribe` throws, or with the error of the event `reject`.
   */
  add(subscribe: Subscribe, { waitMs, signal }: WaitOptions, now: number): Promise<WaitEnd> {
    if (this.count >= this.#limit) return Promise.reject(overloadedError(this.count));
    if (signal?.aborted) return Promise.resolve("aborted");
    return new Promise((resolve, reject) => {
      const wait: Wait = {
        deadline: now + waitMs,
        position: -1,
        resolve,
        reject,
        signal,
        onAbort: () => this.#end(wait, "aborted"),
        unsubscribe: nothing,
      };
      this.#blockingReads.add(wait);
      try {
        wait.unsubscribe = subscribe(() => this.#end(wait, "woken"));
      } catch (error) {
        this.#blockingReads.remove(wait);
        throw error;
      }
      this.#counters.started++;
      this.dueAt = this.#blockingReads.deadline;
      // `subscribe` may have ended the wait at once, before `unsubscribe` was available. The wait has then left the queue,
      // so unsubscribe now.
      if (wait.position < 0) wait.unsubscribe();
      else signal?.addEventListener("abort", wait.onAbort);
    });
  }

  run(now: number): void {
    const waits = this.#blockingReads;
    for (let wait = waits.takeDue(now); wait !== undefined; wait = waits.takeDue(now)) {
      release(wait);
      wait.resolve("timeout");
    }
    this.dueAt = waits.deadline;
  }

  endAll(end: WaitEnd): void {
    for (const wait of this.#takeAll()) wait.resolve(end);
  }

  rejectAll(error: RaftLiteError): void {
    for (const wait of this.#takeAll()) wait.reject(error);
  }

  #takeAll(): readonly Wait[] {
    const waits = this.#blockingReads.takeAll();
    this.dueAt = NEVER;
    for (const wait of waits) release(wait);
    return waits;
  }

  #end(wait: Wait, end: WaitEnd): void {
    if (wait.position < 0) return;
    this.#blockingReads.remove(wait);
    this.dueAt = this.#blockingReads.deadline;
    if (end === "woken") this.#counters.woken++;
    release(wait);
    wait.resolve(end);
  }
}

/** Removes the abort listener and the subscription. */
function release({ signal, onAbort, unsubscribe }: Wait): void {
  signal?.removeEventListener("abort", onAbort);
  unsubscribe();
}

function nothing(): void {}
