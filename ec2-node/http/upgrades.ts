import type { IncomingMessage } from "node:http";

/**
 * Whether a request announces a body. Such a request is never upgraded: node:http would pass a plain Duplex instead of the
 * socket, and neither a channel nor a peer stream has a use for the body.
 */
export function announcesBody({ headers }: IncomingMessage): boolean {
  return "transfer-encoding" in headers || Number(headers["content-length"]) > 0;
}
