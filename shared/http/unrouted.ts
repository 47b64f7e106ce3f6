import { METHOD_PATH } from "../protocol/object-calls.ts";
import type { HttpHost } from "./host.ts";
import { httpError } from "./http-error.ts";
import { percentDecoded } from "./percent-decoded.ts";
import type { HttpRequest } from "./request.ts";

export interface ListedRoute {
  readonly method: string;
  readonly path: string;
  readonly pattern: RegExp;
}

const OF_CONSUL = /^\/v1\/(agent|catalog|health|acl|event|query|connect|coordinate|config|operator)(\/|$)/;
const NOT_OF_CONSUL =
  "only Consul's key, session and transaction APIs are supported, not services, checks or the catalog";

/**
 * Responds to a request that matched no route: 404 with the list of routes, or 405 with the allowed methods. OPTIONS gets
 * just the allowed methods.
 */
export function unrouted(host: HttpHost, routes: readonly ListedRoute[], request: HttpRequest): Response {
  const path = new URL(request.url).pathname;
  if (percentDecoded(path) === null) throw httpError(400, "bad-path", "invalid percent-encoding in the path");
  const allow = [...new Set(routes.filter(({ pattern }) => pattern.test(path)).map(({ method }) => method))];
  if (allow.length === 0) {
    // Every GET route also takes HEAD, so listing HEAD would only double the list.
    const listed = routes.filter(({ method }) => method !== "HEAD");
    const details = { routes: listed.map(({ method, path: shown }) => `${method} ${shown}`) };
    if (METHOD_PATH.test(path)) throw notRemoteError(details);
    const why = OF_CONSUL.test(path) ? `: ${NOT_OF_CONSUL}` : "";
    throw httpError(404, "unknown-route", `route not found${why}; see the routes field`, details);
  }
  allow.push("OPTIONS");
  if (request.method === "OPTIONS")
    return host.respond(null, { status: 204, headers: { allow: allow.join(", ") } });
  throw httpError(405, "method-not-allowed", `method not allowed; this route accepts ${allow.join(", ")}`, {
    allow,
  });
}

export function notRemoteError(details?: { readonly routes: readonly string[] }): Error {
  return httpError(
    404,
    "unknown-route",
    "/v1/object/METHOD requires an object defined with `remote: true`",
    details,
  );
}
