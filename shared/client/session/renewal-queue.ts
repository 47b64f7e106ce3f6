import { Deadline } from "../deadline.ts";
import { RequestQueue } from "../transport/request-queue.ts";

/** Each renewal in flight needs a connection. This many renew 5,000 default sessions on time over a round trip of 120 ms. */
const MAX_RENEWALS = 256;
/**
 * A program that computes in longer slices gets proportionally more renewals in flight, because each round trip takes it a
 * slice or two. `MAX_RENEWALS` requests take less CPU time than this, so the renewals' own work cannot raise the limit for ever.
 */
const SHORT_SLICE_MS = 75;
/** How long a slice raises the limit. */
const REMEMBER_MS = 5_000;
/** How often the slices are measured while renewals wait. */
const PROBE_MS = 20;

/** Limits the renewals in flight, so that thousands of sessions do not flood a slow or newly elected node with connections. */
export class RenewalQueue {
  readonly #queue = new RequestQueue(MAX_RENEWALS);
  #sliceMs = 0;
  #forgetAt = 0;
  #waiting = 0;
  #probe: Deadline | undefined;

  tryAcquire(): boolean {
    return this.#queue.tryAcquire();
  }

  release(): void {
    this.#queue.release();
  }

  /** Waits for a slot. The lease that lapses first gets the next one. Resolves with false if `signal` fires. */
  async wait(remainingMs: number, signal: AbortSignal): Promise<boolean> {
    const lapse = new Deadline(remainingMs, signal);
    // A lease that has lapsed can still be renewed.
    lapse.stopTimer();
    if (this.#waiting++ === 0) this.#startProbe();
    const hasSlot = await this.#queue.wait(lapse);
    if (--this.#waiting === 0) this.#probe?.dispose();
    lapse.dispose();
    return hasSlot;
  }

  /** Records that a timer has ended. The program was computing for as long as the timer is late. */
  recordTimer({ endsAt }: Deadline): void {
    const now = performance.now();
    if (now - endsAt < this.#sliceMs && now < this.#forgetAt) return;
    this.#sliceMs = now - endsAt;
    this.#forgetAt = now + REMEMBER_MS;
    this.#queue.setFixedLimit(MAX_RENEWALS * Math.max(1, this.#sliceMs / SHORT_SLICE_MS));
  }

  #startProbe(): void {
    const probe = new Deadline(PROBE_MS).unref();
    this.#probe = probe;
    probe.onEnd(() => {
      this.#startProbe();
      this.recordTimer(probe);
    });
  }
}
