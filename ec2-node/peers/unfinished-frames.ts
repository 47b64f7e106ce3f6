import type { Socket } from "node:net";

/** Room for almost four frames of the largest size. A node gets large frames only from its leader. */
const MAX_UNFINISHED_BYTES = 64 << 20;

/** Bounds the memory of the frames that peers have begun, by closing the stream whose unfinished frame is oldest. */
export class UnfinishedFrames {
  /** The bytes of each stream's unfinished frame, in the order in which the frames began. */
  readonly #held = new Map<Socket, number>();
  #total = 0;

  /** Records that the stream's unfinished frame now takes `bytes`. */
  hold(socket: Socket, bytes: number): void {
    this.#total += bytes - (this.#held.get(socket) ?? 0);
    this.#held.set(socket, bytes);
    for (const oldest of this.#held.keys()) {
      if (this.#total <= MAX_UNFINISHED_BYTES) return;
      this.release(oldest);
      oldest.destroy();
    }
  }

  /** Must be called when a frame is complete, and when its stream closes. */
  release(socket: Socket): void {
    this.#total -= this.#held.get(socket) ?? 0;
    this.#held.delete(socket);
  }
}
