import { httpError } from "../../shared/http/http-error.ts";
import type { ObjectSocket, SocketState } from "../platform.ts";

/** The close code "Service Restart", after which a client is to connect again. */
const RESTART = 1012;

/**
 * The sockets of `v1/changes` at one member. They are the platform's hibernatable WebSockets, so they stay open while the
 * object is evicted, and cost nothing then. A message has the applied index alone: the client reads what it needs.
 */
export class ChangeSockets {
  readonly #state: SocketState;

  constructor(state: SocketState) {
    this.#state = state;
  }

  /** Throws for a request that asks for no WebSocket. */
  open(request: Request, index: number): Response {
    checkUpgrade(request);
    const { WebSocketPair } = globalThis as unknown as {
      WebSocketPair: new () => [ObjectSocket, ObjectSocket];
    };
    const pair = new WebSocketPair();
    this.#state.acceptWebSocket(pair[1]);
    pair[1].send(JSON.stringify({ index }));
    return new Response(null, { status: 101, webSocket: pair[0] } as ResponseInit);
  }

  announce(index: number): void {
    const message = JSON.stringify({ index });
    this.#each((socket) => socket.send(message));
  }

  closeAll(reason: string): void {
    this.#each((socket) => socket.close(RESTART, reason));
  }

  #each(use: (socket: ObjectSocket) => void): void {
    for (const socket of this.#state.getWebSockets()) {
      try {
        use(socket);
      } catch {
        // The socket is closing, which must not fail the node.
      }
    }
  }
}

/** Throws `method-not-allowed` 405 or `upgrade-required` 426. */
export function checkUpgrade({ method, headers }: Request): void {
  if (method !== "GET")
    throw httpError(405, "method-not-allowed", "this route takes GET", { allow: ["GET"] });
  if (headers.get("upgrade")?.toLowerCase() !== "websocket")
    throw httpError(426, "upgrade-required", "v1/changes is a WebSocket: open it with ws:// or wss://");
}
