import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { BEAT_MS, CHANNEL_PATH, CHANNEL_PROTOCOL } from "../channel.ts";
import type { ChannelOptions, PortLoad } from "./node-end.ts";
import { NodeEnd } from "./node-end.ts";
import { proxyHeaderIn } from "./proxy-headers.ts";

const UPGRADED = `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${CHANNEL_PROTOCOL}\r\n\r\n`;

/** A web page cannot set `upgrade` to anything but `websocket`, so a channel needs no cross-site checks. */
export function asksForChannel({ method, url, headers }: IncomingMessage): boolean {
  const isUpgrade = headers.upgrade === CHANNEL_PROTOCOL && method === "GET" && url === CHANNEL_PATH;
  // An HTTP proxy sees no paths inside a channel, so its rules for them would no longer apply.
  return isUpgrade && proxyHeaderIn(headers) === undefined;
}

/** The open channels (channel.ts) of one port. */
export class Channels {
  readonly #options: ChannelOptions;
  readonly #isHealthy: () => boolean;
  readonly #open = new Set<NodeEnd>();
  readonly #load: PortLoad = { channels: this.#open, callsBytes: 0 };
  #timer: NodeJS.Timeout | undefined;
  #isClosing = false;

  constructor(options: ChannelOptions, isHealthy: () => boolean) {
    this.#options = options;
    this.#isHealthy = isHealthy;
  }

  /** A closing server still accepts, because a client that is declined does not ask again for minutes. */
  take({ headers }: IncomingMessage, socket: Socket, early: Buffer): void {
    socket.write(UPGRADED);
    // In a URL without a host, the path's first segment would become the host, and the rest could name any route.
    const end = new NodeEnd(socket, early, headers.host || "node", this.#options, this.#load);
    if (this.#isClosing) end.retire();
    if (this.#open.add(end).size === 1) this.#timer = setInterval(() => this.#beat(), BEAT_MS).unref();
    socket.on("close", () => {
      this.#open.delete(end);
      if (this.#open.size === 0) clearInterval(this.#timer);
    });
  }

  #beat(): void {
    const isHealthy = this.#isHealthy();
    for (const end of this.#open) end.beat(isHealthy);
  }

  /** Asks the clients to send no more calls. */
  retire(): void {
    this.#isClosing = true;
    for (const end of this.#open) end.retire();
  }

  /** Closes the channels without calls. A client whose event loop is blocked would not close its own. */
  closeIdle(): void {
    for (const end of this.#open) end.closeIfIdle();
  }

  closeAll(): void {
    for (const end of this.#open) end.destroy();
  }
}
