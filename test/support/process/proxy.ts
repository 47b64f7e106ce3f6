import { once } from "node:events";
import type { AddressInfo, Server, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { DelayLine } from "./delay-line.ts";

/** The wire from one node to another. `silent`: all data is lost, as behind a firewall that drops packets. */
export type Wire = "open" | "silent";

/** A TCP proxy in front of one port. It carries the RPCs of one direction, and their responses. */
export class TcpProxy {
  readonly url: string;
  /** Set whenever the node behind the proxy says who it is, in a response. */
  hasIntroduced = false;
  readonly #server: Server;
  readonly #pairs = new Set<{ readonly near: Socket; readonly far: Socket }>();
  #wire: Wire = "open";
  #delayMs = 0;
  #passed = 0;
  #watch: (sent: string) => void = () => {};

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    server.on("connection", (near: Socket) => this.#join(near, port));
  }

  static async open(port: number): Promise<TcpProxy> {
    const server = createServer({ allowHalfOpen: true }).listen({ host: "127.0.0.1", port: 0 });
    await once(server, "listening");
    return new TcpProxy(server, port);
  }

  #join(near: Socket, port: number): void {
    const far = connect({ host: "127.0.0.1", port, allowHalfOpen: true });
    const pair = { near, far };
    this.#pairs.add(pair);
    const there = new DelayLine();
    const back = new DelayLine();
    let tail = "";
    near.on("data", (chunk: Buffer) => {
      // Prepend the end of the previous chunk, because a word may span two chunks.
      const text = tail + chunk.toString("latin1");
      tail = text.slice(-100);
      this.#watch(text);
      there.pass(this.#delayMs, () => this.#write(far, chunk));
    });
    far.on("data", (chunk: Buffer) => {
      this.hasIntroduced ||= this.#wire === "open" && chunk.includes("storeId");
      back.pass(this.#delayMs, () => this.#write(near, chunk));
    });
    for (const [one, other, line] of [
      [near, far, there],
      [far, near, back],
    ] as const) {
      one.on("error", () => {});
      one.on("end", () => {
        line.pass(this.#delayMs, () => {
          if (this.#wire === "open") other.end();
        });
      });
      one.on("close", () => {
        line.pass(this.#delayMs, () => {
          if (this.#wire === "open") other.destroy();
          if (near.destroyed && far.destroyed) this.#pairs.delete(pair);
        });
      });
    }
  }

  #write(to: Socket, chunk: Buffer): void {
    if (this.#wire !== "open") return;
    this.#passed++;
    to.write(chunk);
  }

  /** The number of chunks forwarded in either direction. */
  get passed(): number {
    return this.#passed;
  }

  /** Delays all data by `ms` in each direction from now on, preserving its order. */
  delay(ms: number): void {
    this.#delayMs = ms;
  }

  get wire(): Wire {
    return this.#wire;
  }

  /** Calls `look` with all sent data before forwarding it, so that `look` can cut the link at that moment. */
  watch(look: (sent: string) => void): void {
    this.#watch = look;
  }

  silence(): void {
    this.#wire = "silent";
  }

  /** Restores the link. Existing connections are reset, because part of their data was lost. */
  heal(): void {
    this.#wire = "open";
    for (const { near, far } of this.#pairs) {
      near.resetAndDestroy();
      far.resetAndDestroy();
    }
    this.#pairs.clear();
  }

  async close(): Promise<void> {
    this.heal();
    await once(this.#server.close(), "close");
  }
}
