import { SILENCE_MS, silenceMsOf } from "../../shared/groups/defaults.ts";
import { callInHeader, callInTimeout } from "../../shared/http/call.ts";
import { isReadOnly } from "../../shared/http/consul/transaction-steps.ts";
import { CLIENT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import { parametersOf, timeoutMs } from "../../shared/http/parameters.ts";
import { OBJECT_PATH, POLL_MS } from "../../shared/protocol/object-calls.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { drain, drainingHost } from "../http/drain.ts";
import { HEDGE_FOR_STORE, HEDGE_HEADER, LEADER_WAIT_HEADER } from "../http/headers.ts";
import { isRead, waitOf, withParameters } from "../http/requests.ts";

/** Which requests to a cluster may be sent to a second node, and when. */

const BUILT_IN_READS =
  /^\/(status|health|metrics|v1\/(kv(\/.*)?|session\/(list|(info|node)\/.*)|status\/(leader|peers)|observe(\/\w+)?|members|locks|backup|agent\/self))\/?$/;
/** The built-in routes at which all requests with one idempotency key take effect once. */
const KEYED_WRITES =
  /^\/(command|client|client_command|v1\/(kv(\/.*)?|txn|session\/(destroy|renew)\/.*|object\/.*))\/?$/;
/** The routes at which the body decides whether the request writes. */
const READS_IN_BODY = /^\/(command|client|client_command|v1\/txn)$/;
const UNKEYED_WRITES = /^\/v1\/(session\/create|members\/.*|operator\/raft\/transfer-leader)\/?$/;

/** Whether the request's path is that of a built-in route. */
export function isBuiltIn(request: Request): boolean {
  const { pathname } = new URL(request.url);
  return BUILT_IN_READS.test(pathname) || KEYED_WRITES.test(pathname) || UNKEYED_WRITES.test(pathname);
}

/** Whether the request's URL and headers show that it is safe to execute twice. */
function isIdempotent(request: Request): boolean {
  const { pathname } = new URL(request.url);
  if (isRead(request)) return BUILT_IN_READS.test(pathname);
  return (
    isObjectWatch(request) ||
    (KEYED_WRITES.test(pathname) &&
      (callInTimeout(parametersOf(request.url)) ?? callInHeader(request.headers)) !== undefined)
  );
}

/** A watch of an object is a POST, but can name only a read. */
function isObjectWatch({ method, url }: Request): boolean {
  return method === "POST" && new URL(url).pathname.startsWith(OBJECT_PATH) && parametersOf(url).has("watch");
}

function isRenewal({ method, url }: Request): boolean {
  return method === "PUT" && new URL(url).pathname.startsWith("/v1/session/renew/");
}

/** Whether the key-value store may execute the request twice, because it only reads or renews a session. */
async function isRepeatableInStore(request: Request): Promise<boolean> {
  const { pathname } = new URL(request.url);
  if (isRenewal(request)) return true;
  if (!READS_IN_BODY.test(pathname)) return false;
  const text = await request.text();
  if (pathname !== "/v1/txn") return /^\s*get\s/i.test(String(fieldsOf(parseJson(text)).cmd));
  return isReadOnly(text);
}

/**
 * A *hedge* is a copy of a request that goes to another node while the first node may still be executing it. Resolves with a
 * function that creates one, or with null if the request must not be hedged.
 */
export async function hedgeOf(copy: () => Request): Promise<(() => Request) | null> {
  const request = copy();
  const needsStore = !isIdempotent(request);
  if (needsStore && !(await isRepeatableInStore(request))) return null;
  // A blocking read has used up its wait at the first node.
  const url = waitOf(request) === null ? request.url : withParameters(request.url, { wait: "1ms" });
  return () => {
    const hedge = new Request(url, copy());
    hedge.headers.set(HEDGE_HEADER, needsStore ? HEDGE_FOR_STORE : "1");
    // The others may first have to replace the silent node as their leader.
    hedge.headers.delete(LEADER_WAIT_HEADER);
    return hedge;
  };
}

/** Returns the time after which the response is overdue. */
export function dueMsOf(request: Request): number {
  const parameters = parametersOf(request.url);
  const waitMs = isObjectWatch(request) && parameters.get("watch") ? POLL_MS : (waitOf(request) ?? 0);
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
  const { url, method, headers, signal } = request;
  let body: BodyInit | null = null;
  if (isRead(request)) {
    // Discard the body of a GET or HEAD request, because it has no meaning and fetch does not allow one.
    await drain(request);
  } else if (request.body !== null) {
    // Inside the Worker, the client library's requests have no length. They all have a timeout.
    const { pathname, searchParams } = new URL(url);
    const mayBeRepeatable = READS_IN_BODY.test(pathname) || isRenewal(request);
    const isOfClient = isIdempotent(request) || (mayBeRepeatable && searchParams.has("timeout"));
    const length = Number(headers.get("content-length") ?? (isOfClient ? 0 : Number.NaN));
    if (!(length <= CLIENT_BODY_LIMIT_BYTES)) return null;
    body = (await drainingHost.readBody(request, CLIENT_BODY_LIMIT_BYTES)) as BodyInit;
  }
  return () => new Request(url, { method, headers, body, signal, redirect: "manual" });
}
