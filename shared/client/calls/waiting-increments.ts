import { Deadline } from "../deadline.ts";
import { notDone, UnknownOutcomeError } from "../errors.ts";
import type { Caller, ClientCall } from "../transport/call.ts";
import { perform } from "../transport/perform.ts";

export interface Increment {
  readonly by: number;
  readonly expireInMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly deadline: Deadline;
  readonly resolve: (count: number) => void;
  readonly reject: (error: unknown) => void;
}

/** A read or write that is in flight for several calls. */
interface SharedRequest {
  /** Its calls that have not left. */
  readonly calls: Set<Increment>;
  readonly isWrite: boolean;
  /** The latest deadline of its calls. */
  readonly endsAt: number;
  readonly stop: AbortController;
}

/** The unsettled increments of one key, oldest first. They share requests, but each has its own signal and timeout. */
export class WaitingIncrements {
  readonly #caller: Caller;
  readonly #calls = new Set<Increment>();
  #request: SharedRequest | null = null;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /**
   * Returns the calls that still wait. Must be called only once the last request's result has been handed out, because from
   * then on a call that ends has had no effect.
   */
  remaining(): Increment[] {
    this.#request = null;
    for (const call of this.#calls) if (call.deadline.reason !== null) this.#leave(call);
    return [...this.#calls];
  }

  add(by: number, expireInMs: number | undefined, timeoutMs: number, signal?: AbortSignal): Promise<number> {
    return new Promise((resolve, reject) => {
      const call = { by, expireInMs, signal, deadline: new Deadline(timeoutMs, signal), resolve, reject };
      this.#calls.add(call);
      call.deadline.onEnd(() => this.#leave(call));
    });
  }

  resolve(call: Increment, count: number): void {
    this.#remove(call).resolve(count);
  }

  reject(calls: readonly Increment[], error: unknown): void {
    for (const call of calls) this.#remove(call).reject(error);
  }

  /** Performs `clientCall` for as long as one of `calls` waits for it. */
  async send<Value>(calls: readonly Increment[], clientCall: ClientCall<Value>): Promise<Value> {
    const endsAt = calls.reduce((latest, { deadline }) => Math.max(latest, deadline.endsAt), 0);
    const stop = new AbortController();
    if (calls.length === 0) stop.abort();
    this.#request = { calls: new Set(calls), isWrite: clientCall.safety !== "read", endsAt, stop };
    const timeoutMs = Math.max(1, Math.ceil(endsAt - performance.now()));
    return await perform({ ...this.#caller, timeoutMs }, clientCall, stop.signal);
  }

  /** Rejects a call that has timed out or was aborted. */
  #leave(call: Increment): void {
    const isAborted = call.deadline.reason === "aborted";
    const cause = call.signal?.reason;
    const request = this.#request?.calls.delete(call) ? this.#request : null;
    if (request?.calls.size === 0) {
      // The request's own error is more exact: it lists the attempts, and may know that the write had no effect.
      if (!isAborted && call.deadline.endsAt >= request.endsAt) return;
      request.stop.abort(cause);
      if (isAborted) return;
    }
    const why = isAborted ? "was aborted" : `did not finish within ${call.deadline.timeoutMs} ms`;
    if (request?.isWrite) {
      const message = `the increment ${why}; it may have been applied, or may still be`;
      const code = isAborted ? "aborted" : "timeout";
      this.reject([call], new UnknownOutcomeError(code, message, { status: 503, cause }));
    } else this.reject([call], isAborted ? cause : notDone(503, "timeout", `the increment ${why}`));
  }

  #remove(call: Increment): Increment {
    call.deadline.dispose();
    this.#calls.delete(call);
    return call;
  }
}
