import { DurationHistogram } from "../../shared/replica/observe/duration-histogram.ts";

/** A stall is underestimated by at most this much. A shorter interval would cost an idle node more CPU time. */
const INTERVAL_MS = 100;

/**
 * Measures how late a periodic timer fires. Node's `monitorEventLoopDelay` has percentiles but no buckets, so Prometheus could
 * not compute the delays of a time window from it.
 */
export class EventLoopDelay {
  readonly histogram = new DurationHistogram();
  readonly #timer = setInterval(() => this.#sample(), INTERVAL_MS).unref();
  readonly #onSample: (lateMs: number) => void;
  #sampledAt = performance.now();

  constructor(onSample: (lateMs: number) => void) {
    this.#onSample = onSample;
  }

  /** Takes the next sample now if its timer is overdue. */
  catchUp(): void {
    if (performance.now() - this.#sampledAt <= INTERVAL_MS) return;
    this.#sample();
    this.#timer.refresh();
  }

  #sample(): void {
    const now = performance.now();
    const lateMs = Math.max(0, now - this.#sampledAt - INTERVAL_MS);
    this.histogram.add(lateMs);
    this.#onSample(lateMs);
    this.#sampledAt = now;
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
