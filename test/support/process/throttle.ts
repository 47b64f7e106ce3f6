import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer } from "node:net";

const TICK_MS = 5;

/**
 * A slow uplink in front of ports. All connections share one queue of any length, so a sender's writes never block.
 * Replies are not slowed.
 */
export class Throttle {
  bytesPerMs: number;
  /** The total bytes that senders have written, and the peak number of queued bytes. */
  accepted = 0;
  maxQueued = 0;
  #passed = 0;
  readonly #queue: { readonly to: Socket; bytes: Buffer }[] = [];
  readonly #timer = setInterval(() => this.#pass(), TICK_MS);
  readonly #ends: (() => unknown)[] = [];

  constructor(bytesPerMs: number) {
    this.bytesPerMs = bytesPerMs;
  }

  /** Returns the URL that leads to `port` over this link. */
  async before(port: number): Promise<string> {
    const server = createServer({ noDelay: true }, (near) => {
      const far = connect({ host: "127.0.0.1", port, noDelay: true });
      for (const socket of [near, far]) {
        socket.on("error", () => undefined).on("close", () => [near.destroy(), far.destroy()]);
        this.#ends.push(() => socket.destroy());
      }
      far.pipe(near);
      near.on("data", (bytes: Buffer) => {
        this.#queue.push({ to: far, bytes });
        this.accepted += bytes.length;
        this.maxQueued = Math.max(this.maxQueued, this.accepted - this.#passed);
      });
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    this.#ends.push(() => server.close());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  #pass(): void {
    let room = this.bytesPerMs * TICK_MS;
    for (let next = this.#queue[0]; next !== undefined && room > 0; next = this.#queue[0]) {
      const part = next.bytes.subarray(0, room);
      next.to.write(part);
      next.bytes = next.bytes.subarray(part.length);
      room -= part.length;
      this.#passed += part.length;
      if (next.bytes.length === 0) this.#queue.shift();
    }
  }

  close(): void {
    clearInterval(this.#timer);
    for (const end of this.#ends) end();
  }
}
