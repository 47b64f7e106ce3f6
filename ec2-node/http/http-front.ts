import { Server } from "node:http";
import type { Socket } from "node:net";

/**
 * A node:http server whose owner decides when, and whether, node:http gets an accepted connection. A separate `net.Server`
 * cannot do that: node:http enforces its timeouts and closes its connections only if it listens itself.
 */
export class HttpFront extends Server {
  /** Gets each accepted connection instead of node:http. */
  onAccepted = (socket: Socket): void => this.serveHttp(socket);

  /** Hands a connection to node:http, which is possible at any time. */
  serveHttp(socket: Socket): void {
    super.emit("connection", socket);
  }

  override emit(event: string | symbol, ...args: unknown[]): boolean {
    if (event !== "connection") return super.emit(event, ...args);
    this.onAccepted(args[0] as Socket);
    return true;
  }
}
