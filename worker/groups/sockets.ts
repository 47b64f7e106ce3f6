import type { PlatformSocket, SocketState } from "../platform/platform-types.ts";

/** A member's sockets are the platform's hibernatable WebSockets. They stay open while it is evicted, and cost nothing then. */

/** The close code "Service Restart", after which a client is to connect again. */
const RESTART = 1012;
export const NORMAL_CLOSURE = 1000;
/** No close frame may carry these codes (RFC 6455, section 7.4.1). */
const RESERVED_CODES: readonly number[] = [1004, 1005, 1006, 1015];

const platform = globalThis as unknown as {
  WebSocketPair: new () => [PlatformSocket, PlatformSocket];
  WebSocketRequestResponsePair: new (
    request: string,
    response: string,
  ) => { request: string; response: string };
};

/** Returns the Durable Object's end of a new socket, and the reply that has the client's end. The platform answers `ping`. */
export function acceptSocket(state: SocketState, tag: string): { socket: PlatformSocket; reply: Response } {
  const pair = new platform.WebSocketPair();
  state.acceptWebSocket(pair[1], [tag]);
  state.setWebSocketAutoResponse(new platform.WebSocketRequestResponsePair("ping", "pong"));
  return { socket: pair[1], reply: new Response(null, { status: 101, webSocket: pair[0] } as ResponseInit) };
}

export function useSockets(sockets: readonly PlatformSocket[], use: (socket: PlatformSocket) => void): void {
  for (const socket of sockets) {
    try {
      use(socket);
    } catch {
      // Ignore the error: the socket is closing, and that must not make the node fail.
    }
  }
}

export function closeSockets(state: SocketState, reason: string): void {
  useSockets(state.getWebSockets(), (socket) => socket.close(RESTART, reason));
}

/** Completes the closing handshake that a client has begun, with the client's own code and reason. */
export function answerClose(socket: PlatformSocket, code: number, reason: string): void {
  useSockets([socket], () =>
    RESERVED_CODES.includes(code) ? socket.close(NORMAL_CLOSURE) : socket.close(code, reason),
  );
}
