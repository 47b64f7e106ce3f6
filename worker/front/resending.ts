import { SILENCE_MS, silenceMsOf } from "../../shared/groups/defaults.ts";
import { clientCallOf } from "../../shared/http/call.ts";
import { CLIENT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import { parametersOf, timeoutMs } from "../../shared/http/parameters.ts";
import { OBJECT_PATH, POLL_MS } from "../../shared/protocol/object-calls.ts";
import { drain, drainingHost } from "../http/drain.ts";
import { HEDGE_HEADER } from "../http/headers.ts";
import { isRead, waitOf, withParameters } from "../http/requests.ts";

/** Which requests to a cluster may be sent to a second node, and when. */

const BUILT_IN_READS =
  /^\/(status|health|metrics|v1\/(kv(\/.*)?|session\/(list|(info|node)\/.*)|status\/(leader|peers)|observe(\/\w+)?|members|locks|backup|agent\/self))\/?$/;
/** The built-in routes at which all requests with one idempotency key take effect once. */
const KEYED_WRITES =
  /^\/(command|client|client_command|v1\/(kv(\/.*)?|txn|session\/(create|(destroy|renew)\/.*)|object\/.*))\/?$/;

/** Whether a copy of the request, a *hedge*, may go to another node while the first node may still be executing it. */
export function mayHedge(request: Request): boolean {
  const { pathname } = new URL(request.url);
  if (isRead(request)) return BUILT_IN_READS.test(pathname);
  const parameters = parametersOf(request.url);
  // A watch of an object is a POST, but can name only a read.
  if (pathname.startsWith(OBJECT_PATH) && parameters.has("watch")) return true;
  return KEYED_WRITES.test(pathname) && clientCallOf(parameters) !== undefined;
}

export function asHedge(request: Request): Request {
  // A blocking read has used up its wait at the first node.
  const url = waitOf(request) === null ? request.url : withParameters(request.url, { wait: "1ms" });
  const hedge = new Request(url, request);
  hedge.headers.set(HEDGE_HEADER, "1");
  return hedge;
}

/** Returns the time after which the response is overdue. */
export function dueMsOf(request: Request): number {
  const parameters = parametersOf(request.url);
  const waitMs = parameters.get("watch") ? POLL_MS : (waitOf(request) ?? 0);
  try {
    return waitMs + silenceMsOf(timeoutMs({ parameters }));
  } catch {
    // The node rejects an invalid `timeout`, unless a custom route gives it another meaning.
    return SILENCE_MS;
  }
}

/**
 * Buffers a request, and returns a function that creates a copy for each attempt. Returns null if the body is too long, or
 * may be: a custom route has no limit.
 */
export async function repeatable(request: Request): Promise<(() => Request) | null> {
  const { method, headers, url, signal } = request;
  let body: BodyInit | null = null;
  if (isRead(request)) {
    // Discard the body of a GET or HEAD request, because it has no meaning and fetch does not allow one.
    await drain(request);
  } else if (request.body !== null) {
    // A client inside the Worker sends no length.
    const length = Number(headers.get("content-length") ?? (mayHedge(request) ? 0 : Number.NaN));
    if (!(length <= CLIENT_BODY_LIMIT_BYTES)) return null;
    body = (await drainingHost.readBody(request, CLIENT_BODY_LIMIT_BYTES)) as BodyInit;
  }
  return () => new Request(url, { method, headers, body, signal, redirect: "manual" });
}
