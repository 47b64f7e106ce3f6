import { backoffMs } from "../deadline.ts";
import type { SocketEnd } from "./socket.ts";

const FIRST_PAUSE_MS = 30_000;
const MAX_PAUSE_MS = 5 * 60_000;

/** Decides when a watch tries a socket. After sockets that did not work, the watch long-polls for a growing time. */
export class SocketBackoff {
  #failures = 0;
  #dueAt = Number.NEGATIVE_INFINITY;

  get isDue(): boolean {
    return performance.now() >= this.#dueAt;
  }

  record(end: SocketEnd): void {
    if (end === "expired" || end === "lost") {
      this.#failures = 0;
      return;
    }
    // A single short-lived socket says nothing about the network, because a deployment may have closed it.
    if (end === "blocked" || this.#failures > 0)
      this.#dueAt = performance.now() + backoffMs(this.#failures, FIRST_PAUSE_MS, MAX_PAUSE_MS);
    this.#failures++;
  }
}
