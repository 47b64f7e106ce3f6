import type { RequestDepth } from "../../shared/node/ports.ts";
import { DEPTH_RESET_THRESHOLD, MAX_REQUEST_DEPTH } from "../config/defaults.ts";

/** An alarm is the first event of its chain, while a request has already passed through the Worker. */
const DEPTH_OF_ALARM = 1;
const DEPTH_OF_REQUEST = 2;

/**
 * Follows the platform's count of nested calls. A call counts as made by the object's newest incoming event, so objects
 * that call each other in turn get ever deeper, and the platform refuses a call beyond a depth of 16. An alarm restarts
 * the count.
 */
export class DepthTracker implements RequestDepth {
  readonly #requestAlarm: () => void;
  #depth = DEPTH_OF_REQUEST;
  /** Resumes the calls that wait because of the depth. */
  readonly #heldRequests: (() => void)[] = [];

  /** `requestAlarm`: makes the object's alarm ring at once. */
  constructor(requestAlarm: () => void) {
    this.#requestAlarm = requestAlarm;
  }

  /** For a call that `withinDepthLimit` holds back, this is the greatest depth at which it may leave. */
  get next(): number {
    return this.#depth < MAX_REQUEST_DEPTH ? this.#depth + 1 : DEPTH_RESET_THRESHOLD;
  }

  /** Makes a call to another object. If it would be too deep, it waits until the count has restarted. */
  withinDepthLimit<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.#depth < MAX_REQUEST_DEPTH) return send();
    return new Promise<void>((resume) => this.#heldRequests.push(resume)).then(send);
  }

  record(depth: number): void {
    this.#depth = depth;
    if (depth < DEPTH_RESET_THRESHOLD) for (const resume of this.#heldRequests.splice(0)) resume();
    if (depth > DEPTH_RESET_THRESHOLD) this.#requestAlarm();
  }

  /** A request has a `depth` if it comes from a program's alarm. */
  recordRequest(depth = DEPTH_OF_REQUEST): void {
    this.record(depth);
  }

  recordAlarm(): void {
    this.record(DEPTH_OF_ALARM);
  }
}
