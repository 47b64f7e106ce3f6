import { httpError } from "../../shared/http/http-error.ts";
import type { SocketState } from "../platform/platform-types.ts";
import { acceptSocket, useSockets } from "./sockets.ts";

const TAG = "changes";

/**
 * The WebSockets of `v1/changes` at one member. Each message contains only the applied index, and the client then reads the
 * data that it needs.
 */
export class ChangeSockets {
  readonly #state: SocketState;

  constructor(state: SocketState) {
    this.#state = state;
  }

  /** Accepts a WebSocket and sends `index`. Throws if the request is not a WebSocket upgrade. */
  open(request: Request, index: number): Response {
    checkUpgrade(request);
    const { socket, reply } = acceptSocket(this.#state, TAG);
    socket.send(JSON.stringify({ index }));
    return reply;
  }

  announce(index: number): void {
    const message = JSON.stringify({ index });
    useSockets(this.#state.getWebSockets(TAG), (socket) => socket.send(message));
  }
}

/** Throws `method-not-allowed` 405 or `upgrade-required` 426. */
export function checkUpgrade({ method, headers }: Request): void {
  if (method !== "GET")
    throw httpError(405, "method-not-allowed", "method not allowed; use GET", { allow: ["GET"] });
  if (headers.get("upgrade")?.toLowerCase() !== "websocket")
    throw httpError(
      426,
      "upgrade-required",
      "v1/changes is a WebSocket endpoint: connect with ws:// or wss://",
    );
}
