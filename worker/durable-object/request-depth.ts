import type { RequestDepth } from "../../shared/replica/ports.ts";
import { DEPTH_RESET_THRESHOLD, MAX_REQUEST_DEPTH } from "../config/defaults.ts";

/**
 * The nesting depth at which each kind of event starts. An alarm begins a new chain of requests, whereas a client's request
 * has already passed through the routing Worker.
 */
const DEPTH_OF_ALARM = 1;
const DEPTH_OF_REQUEST = 2;

/**
 * Tracks the platform's count of nested requests. The platform attributes an outgoing request to the Durable Object's latest
 * incoming event. So Durable Objects that call each other in turn get ever deeper, until the platform refuses a request
 * beyond depth 16. An alarm resets the count.
 */
export class DepthTracker implements RequestDepth {
  readonly #requestAlarm: () => void;
  #depth = DEPTH_OF_REQUEST;
  /** One resume callback for each outgoing request that is waiting for the nesting depth to be reset. */
  readonly #heldRequests: (() => void)[] = [];

  /** `requestAlarm` makes the Durable Object's alarm fire at once. */
  constructor(requestAlarm: () => void) {
    this.#requestAlarm = requestAlarm;
  }

  /**
   * The nesting depth that the next outgoing request reports to its receiver. At the depth limit, the request is delayed
   * until the depth falls below `DEPTH_RESET_THRESHOLD`, so that threshold is reported as an upper bound.
   */
  get next(): number {
    return this.#depth < MAX_REQUEST_DEPTH ? this.#depth + 1 : DEPTH_RESET_THRESHOLD;
  }

  /** Sends a request to another Durable Object. A request that would be nested too deeply waits until the count is reset. */
  withinDepthLimit<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.#depth < MAX_REQUEST_DEPTH) return send();
    return new Promise<void>((resume) => this.#heldRequests.push(resume)).then(send);
  }

  record(depth: number): void {
    this.#depth = depth;
    if (depth < DEPTH_RESET_THRESHOLD) for (const resume of this.#heldRequests.splice(0)) resume();
    if (depth > DEPTH_RESET_THRESHOLD) this.#requestAlarm();
  }

  /**
   * Records the nesting depth of an incoming request. Only requests from a user's `alarm` callback state their `depth`.
   * Others are assumed to come straight from the routing Worker.
   */
  recordRequest(depth = DEPTH_OF_REQUEST): void {
    this.record(depth);
  }

  recordAlarm(): void {
    this.record(DEPTH_OF_ALARM);
  }
}
