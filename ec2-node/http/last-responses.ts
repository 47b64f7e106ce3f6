import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { retryStatusOf } from "../../shared/http/consul/retry-status.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import { hasRetryRule } from "../../shared/protocol/retry.ts";
import { PlainResponse } from "./plain-response.ts";

/**
 * Whether a response says that this node cannot serve now: it is a 503, or the 500 that Go clients get in its place. The
 * connection then ends. A load balancer routes only new connections, so the client would otherwise stay at this node.
 */
export function isUnavailable(request: Pick<HttpRequest, "headers">, status: number, code: unknown): boolean {
  return status === 503 || (status === retryStatusOf(request, 503) && !hasRetryRule(code, "never"));
}

/** The node's own responses never have a `connection` header, and looking for one would build their `Headers`. */
export function connectionHeaderOf(response: Response): string | null {
  return response instanceof PlainResponse ? null : response.headers.get("connection");
}

/**
 * Copies a response without the headers that describe another connection (RFC 9110, 7.6.1). node:http obeys them, and would
 * keep a connection open on which `LastResponses` admits no request.
 */
export function withoutHopHeaders(response: Response): Response {
  const headers = new Headers(response.headers);
  for (const name of ["connection", "keep-alive", "transfer-encoding"]) headers.delete(name);
  return new Response(response.body, { status: response.status, statusText: response.statusText, headers });
}

/**
 * node:http keeps every request until its connection closes, and stops reading only when responses pile up. Ignored requests
 * get none, so a client that keeps sending them behind a blocking read would fill the memory.
 */
const MAX_IGNORED_REQUESTS = 1_000;

/**
 * Ends connections of node:http without leaving an executed request unanswered. node:http starts pipelined requests at once,
 * but drops their responses after one with `connection: close`. So that header goes on the newest request's response.
 */
export class LastResponses {
  /** By connection: the response to its newest request. */
  readonly #newest = new WeakMap<Socket, ServerResponse>();
  /** The connections that are ending, and how many requests have arrived on each since. */
  readonly #ignored = new WeakMap<Socket, number>();

  /** Returns false if the request comes after its connection's last response. It is then discarded, and must not be executed. */
  admit(req: IncomingMessage, res: ServerResponse): boolean {
    const { socket } = req;
    const ignored = this.#ignored.get(socket);
    if (ignored === undefined) {
      this.#newest.set(socket, res);
      return true;
    }
    this.#ignored.set(socket, ignored + 1);
    if (ignored < MAX_IGNORED_REQUESTS) req.resume();
    else socket.destroy();
    return false;
  }

  isEnding(socket: Socket): boolean {
    return this.#ignored.has(socket);
  }

  /** Closes the connection when all admitted requests are answered. At least one must be unanswered. */
  end(socket: Socket): void {
    if (this.isEnding(socket)) return;
    this.#ignored.set(socket, 0);
    const last = this.#newest.get(socket)!;
    // A pipelined response may be complete already, and only wait for the responses before it.
    if (last.headersSent) last.once("finish", () => socket.destroySoon());
    else last.shouldKeepAlive = false;
  }
}
