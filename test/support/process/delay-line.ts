/** Timers have a resolution of 1 ms. Delivering up to 0.5 ms early keeps the mean delay accurate. */
const EARLY_MS = 0.5;

/** One direction of a wire: data comes out later and in the same order, even if the delay changes meanwhile. */
export class DelayLine {
  readonly #waiting: { readonly dueAt: number; readonly deliver: () => void }[] = [];

  /** Calls `deliver` after `delayMs`; at once if that is 0 and nothing waits before it. */
  pass(delayMs: number, deliver: () => void): void {
    if (this.#waiting.push({ dueAt: performance.now() + delayMs, deliver }) === 1) this.#deliverDue();
  }

  #deliverDue(): void {
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      const leftMs = first.dueAt - performance.now();
      if (leftMs > EARLY_MS) {
        setTimeout(() => this.#deliverDue(), Math.round(leftMs));
        return;
      }
      this.#waiting.shift();
      first.deliver();
    }
  }
}
