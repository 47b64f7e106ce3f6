import type { StoreCall, StoreOperation } from "../../../sim/workloads/store/operation.ts";
import type { CallOutcome } from "./http-call.ts";

/** A call with its time, for people who read the history: milliseconds since the history began. */
export interface RecordedCall extends StoreCall {
  readonly invokedMs: number;
  readonly endedMs: number;
}

/** An operation that is under way. */
export interface Invocation {
  readonly client: number;
  readonly node: string;
  readonly run: number;
  readonly operation: StoreOperation;
  readonly invokedAt: number;
  readonly invokedMs: number;
}

/**
 * Records all clients' calls in one order, which is exact because the clients share a process. Calls that were certainly not
 * executed are omitted.
 */
export class Recorder {
  readonly calls: RecordedCall[] = [];
  readonly #startedAt = performance.now();
  #position = 0;
  #answered = 0;

  get answered(): number {
    return this.#answered;
  }

  invoke(client: number, node: string, run: number, operation: StoreOperation): Invocation {
    return { client, node, run, operation, invokedAt: this.#position++, invokedMs: this.#nowMs() };
  }

  end(invocation: Invocation, outcome: CallOutcome): void {
    if (outcome.type === "none") return;
    const answer = outcome.type === "ok" ? outcome.answer : null;
    if (answer !== null) this.#answered++;
    this.calls.push({ ...invocation, answer, endedAt: this.#position++, endedMs: this.#nowMs() });
  }

  #nowMs(): number {
    return Math.round((performance.now() - this.#startedAt) * 1000) / 1000;
  }
}
