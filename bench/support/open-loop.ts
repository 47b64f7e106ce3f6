import { Random } from "../../sim/random.ts";

/** Sends a client's next request, whose latency counts from `plannedAt`. */
export type Send = (plannedAt: number) => void;

/** Plans requests as a Poisson process, however long the earlier ones take. A request that finds no idle client waits for one. */
export class OpenLoop {
  readonly #random = new Random(1, "arrivals");
  readonly #meanGapMs: number;
  readonly #idle: Send[] = [];
  readonly #timer = setInterval(() => this.#sendDue(), 1);
  #plannedAt = performance.now();

  constructor(perSecond: number) {
    this.#meanGapMs = 1000 / perSecond;
  }

  addIdle(send: Send): void {
    this.#idle.push(send);
    this.#sendDue();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** The clients take turns, so that no connection times out. */
  #sendDue(): void {
    while (this.#idle.length > 0 && this.#plannedAt <= performance.now()) {
      const plannedAt = this.#plannedAt;
      this.#plannedAt -= this.#meanGapMs * Math.log(1 - this.#random.between(0, 1));
      this.#idle.shift()!(plannedAt);
    }
  }
}
