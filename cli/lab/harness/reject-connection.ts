import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";

/** How long to wait for the caller's first bytes. In some protocols, the server sends first. */
const SENDS_WITHIN_MS = 250;
const URLLIB = /^user-agent: Python-urllib/im;
/** A connection to port 0 fails at once, even on Windows (WSAEADDRNOTAVAIL). */
const REDIRECT = `HTTP/1.1 303 See Other\r\nLocation: http://${LOCAL_HOST}:0/\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`;

/**
 * Fails an accepted connection, so that the caller sees nearly the same error as for a refused one. For most clients, a
 * reset does that. Python's urllib raises `URLError` only if it cannot connect or send, so it is redirected to an invalid port.
 */
export function rejectConnection(caller: Socket): void {
  caller.on("error", () => undefined);
  caller.once("data", (chunk: Buffer) => {
    if (URLLIB.test(chunk.toString("latin1"))) caller.end(REDIRECT);
    else caller.resetAndDestroy();
  });
  const resetIfSilent = (): void => {
    if (!caller.destroyed && caller.bytesRead === 0) caller.resetAndDestroy();
  };
  // Poll the socket once more, because on a busy machine the timer can fire while a request is waiting to be read.
  setTimeout(() => setImmediate(resetIfSilent), SENDS_WITHIN_MS).unref();
}

/** Like `rejectConnection`, for a request that an HTTP server has already read. */
export function rejectRequest({ socket, headers }: IncomingMessage): void {
  if (URLLIB.test(`user-agent: ${headers["user-agent"]}`)) socket.end(REDIRECT);
  else socket.destroy();
}
