import type { Socket } from "node:net";
import { nodeExchange } from "./http-host.ts";

/**
 * Tracks which incoming connections belong to which peer, to notice when a peer's last one ends. A connection that two
 * peers have used belongs to a proxy. Its end says nothing about either peer, so it is ignored.
 */
export class PeerConnections {
  readonly #onLastClosed: (peer: string) => void;
  /** The peer that each connection belongs to, or null if it belongs to a proxy. */
  readonly #peerOf = new WeakMap<Socket, string | null>();
  readonly #open = new Map<string, number>();
  #closed = false;

  /** `onLastClosed` is called when a peer's last connection ends, no matter which side ended it or why. */
  constructor(onLastClosed: (peer: string) => void) {
    this.#onLastClosed = onLastClosed;
  }

  /** Records that the request's connection belongs to `peer` (`HandlerOptions.onPeerRequest`). */
  tag(request: Request, peer: string): void {
    const socket = nodeExchange(request)?.req.socket;
    if (socket !== undefined) this.tagSocket(socket, peer);
  }

  /** Like `tag`, for a peer's stream. */
  tagSocket(socket: Socket, peer: string): void {
    if (socket.destroyed) return;
    const known = this.#peerOf.get(socket);
    if (known === peer || known === null) return;
    if (known !== undefined) {
      this.#peerOf.set(socket, null);
      this.#leave(known);
      return;
    }
    this.#peerOf.set(socket, peer);
    this.#open.set(peer, (this.#open.get(peer) ?? 0) + 1);
    socket.once("close", () => {
      if (this.#peerOf.get(socket) !== peer || this.#leave(peer) > 0 || this.#closed) return;
      this.#onLastClosed(peer);
    });
  }

  /** Stops calling `onLastClosed`, because this node itself is shutting down. */
  close(): void {
    this.#closed = true;
  }

  #leave(peer: string): number {
    const left = (this.#open.get(peer) ?? 0) - 1;
    if (left > 0) this.#open.set(peer, left);
    else this.#open.delete(peer);
    return left;
  }
}
