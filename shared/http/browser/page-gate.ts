import type { HttpHost } from "../host.ts";
import { withHeaders } from "../host.ts";
import type { HttpRequest } from "../request.ts";
import type { PageRules } from "./page-rules.ts";
import { admitPage } from "./page-rules.ts";

type GatedHandler<Asked extends HttpRequest> = (request: Asked) => Promise<Response>;

/**
 * Wraps a handler with the cross-site checks for browsers. A rejected request never reaches the handler: `refuse` builds its
 * response, and drains its body if the host requires that.
 */
export function behindPageRules<Asked extends HttpRequest>(
  host: HttpHost,
  rules: PageRules,
  handler: GatedHandler<Asked>,
  refuse: (request: Asked, error: unknown) => Response | Promise<Response>,
): GatedHandler<Asked> {
  return async (request) => {
    let origin: string | null;
    try {
      origin = admitPage(request, rules);
    } catch (error) {
      return refuse(request, error);
    }
    if (origin === null) return handler(request);
    const { method, headers } = request;
    // A CORS preflight request.
    const wantedMethod = method === "OPTIONS" ? headers.get("access-control-request-method") : null;
    if (wantedMethod !== null) return preflightReply(host, request, origin, wantedMethod);
    return readableBy(host, origin, await handler(request));
  };
}

/** Allows any request from the page at `origin`. The routes check the actual request when it arrives. */
function preflightReply(host: HttpHost, { headers }: HttpRequest, origin: string, method: string): Response {
  const wanted = headers.get("access-control-request-headers");
  return host.respond(null, {
    status: 204,
    headers: {
      "access-control-allow-origin": origin,
      "access-control-allow-methods": method,
      ...(wanted !== null && { "access-control-allow-headers": wanted }),
      "access-control-max-age": "600",
      vary: "origin",
    },
  });
}

/** Adds the CORS headers that let the page at `origin` read the reply. */
function readableBy(host: HttpHost, origin: string, reply: Response): Response {
  const headers = {
    "access-control-allow-origin": origin,
    "access-control-expose-headers": "*",
    vary: "origin",
  };
  return withHeaders(host, reply, headers);
}
