import { httpError } from "../../shared/http/http-error.ts";

/** Enough to keep a distant link busy, and a small share of the node's limit on unread responses. */
const MAX_BYTES = 8 << 20;

interface Claim {
  readonly bytes: number;
  readonly admission: PromiseWithResolvers<void>;
}

/**
 * Limits the large values that one channel has on their way. A node encodes them faster than a client reads them, so a burst of
 * reads would otherwise reach the limit on unread responses, and most of them would be encoded only to be refused.
 */
export class ResponseRoom {
  #bytes = 0;
  /** Oldest first. */
  readonly #waiting = new Set<Claim>();

  /** Returns a promise only if the response must wait. Adds a function to `onEnd` that must be called when the call ends. */
  take(bytes: number, onEnd: (() => void)[]): Promise<void> | undefined {
    const claim: Claim = { bytes, admission: Promise.withResolvers() };
    onEnd.push(() => this.#release(claim));
    this.#waiting.add(claim);
    this.#admit();
    return this.#waiting.has(claim) ? claim.admission.promise : undefined;
  }

  #release(claim: Claim): void {
    if (this.#waiting.delete(claim)) claim.admission.reject(callCanceled());
    else this.#bytes -= claim.bytes;
    this.#admit();
  }

  #admit(): void {
    for (const claim of this.#waiting) {
      if (this.#bytes >= MAX_BYTES) return;
      this.#waiting.delete(claim);
      this.#bytes += claim.bytes;
      claim.admission.resolve();
    }
  }
}

export function callCanceled(): Error {
  return httpError(499, "client-closed-request", "the client canceled the call");
}
