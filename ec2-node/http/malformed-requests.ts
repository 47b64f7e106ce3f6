import type { IncomingMessage, ServerResponse } from "node:http";
import { STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import type { ErrorCode } from "../../shared/error-codes.ts";
import type { NodeExchange } from "./http-host.ts";

/**
 * Responds, in the usual error format, to requests that are not valid HTTP or whose headers are too slow or too long. The
 * error is sent only if the client is sure to match it to the malformed request. For example, stray bytes may follow a write
 * that is still in progress. The client would mistake the error, which says "not executed", for the response to that write.
 */
export class MalformedRequests {
  /** By connection: the requests that were read and are not answered yet, in their order. */
  readonly #unanswered = new WeakMap<Duplex, NodeExchange[]>();
  /** The responses after which a connection with a parse error is closed. */
  readonly #closing = new WeakSet<ServerResponse>();

  note(req: IncomingMessage, res: ServerResponse): void {
    const { socket } = req;
    const exchange = { req, res };
    const exchanges = this.#unanswered.get(socket) ?? [];
    exchanges.push(exchange);
    this.#unanswered.set(socket, exchanges);
    res.once("close", () => exchanges.splice(exchanges.indexOf(exchange), 1));
  }

  hasUnanswered(socket: Duplex): boolean {
    return (this.#unanswered.get(socket)?.length ?? 0) > 0;
  }

  /** Handles a parse error on a connection. node:http reports the error again for all further input, and executes none of it. */
  refuse(error: NodeJS.ErrnoException, socket: Duplex): void {
    const owed = this.#unanswered.get(socket)?.findLast((exchange) => !waitsForBody(exchange));
    if (owed !== undefined) {
      if (!this.#closing.has(owed.res)) {
        this.#closing.add(owed.res);
        owed.res.once("close", () => socket.destroy());
        // The route may still begin to read the body, which will never end.
        if (!owed.req.complete) owed.req.once("resume", () => this.refuse(error, socket));
      }
      // The client hung up within a request. End the connection, as node:http does after a complete one, so that an earlier
      // blocking read stops waiting.
      if (socket.readableEnded) socket.end();
    } else if (!socket.writable || error.code === "ECONNRESET") socket.destroy();
    else {
      socket.end(replyTo(error));
      // node:http goes on parsing after a timeout, and would execute the refused request if the rest of it arrived.
      if (error.code === "ERR_HTTP_REQUEST_TIMEOUT") socket.destroy();
    }
  }

  /** Closes a connection that node:http has given up after a CONNECT. It would not tell the earlier requests that it has closed. */
  abandon(socket: Duplex): void {
    socket.destroy();
    for (const { req, res } of [...(this.#unanswered.get(socket) ?? [])]) {
      req.destroy();
      res.destroy();
    }
  }
}

/** Such a request is not executed before its body is complete. Any other may be: a DELETE does not wait for its body. */
function waitsForBody({ req, res }: NodeExchange): boolean {
  return !req.complete && !res.headersSent && req.listenerCount("data") > 0;
}

function replyTo(error: NodeJS.ErrnoException): string {
  const [status, code, detail] = malformed(error.code);
  const title = STATUS_CODES[status] ?? "";
  const body = JSON.stringify({ ok: false, error: title, code, title, status, detail });
  const head = [
    `HTTP/1.1 ${status} ${title}`,
    "content-type: application/problem+json",
    `content-length: ${Buffer.byteLength(body)}`,
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}

function malformed(code: string | undefined): readonly [status: number, code: ErrorCode, detail: string] {
  if (code === "HPE_HEADER_OVERFLOW")
    return [431, "headers-too-large", "the request's headers are too large"];
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return [408, "request-timeout", "timed out reading the request"];
  // Suggest percent-encoding, because a likely cause is a non-ASCII key that was typed into a curl command. curl escapes
  // nothing in a URL except spaces.
  if (code === "HPE_INVALID_URL")
    return [400, "bad-url", "the URL must be percent-encoded, for example /v1/kv/%C3%A4 for the key \u00e4"];
  return [400, "bad-http", "this is not an HTTP/1.1 request"];
}
