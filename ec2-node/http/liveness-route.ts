import { RaftLiteError } from "../../shared/errors.ts";
import type { RouteContext, RouteHandler } from "../../shared/http/context.ts";
import type { OwnRoutes } from "../../shared/http/handler-options.ts";
import { wholeRequest } from "../../shared/http/host.ts";
import { jsonReply } from "../../shared/http/reply.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import type { Route } from "../../shared/http/routes.ts";
import { discard } from "./plain-response.ts";

/** Whether the request is for /livez. Used by the code that rejects requests before routing. `target` may include a query. */
export function isLivenessProbe(method: string | undefined, target: string | undefined): boolean {
  return (method === "GET" || method === "HEAD") && /^\/livez\/?(\?|$)/.test(target ?? "");
}

/**
 * Creates the route GET /livez, which returns 200 in every state of the node. If the embedding program has a custom route at
 * this path and the caller may use it, that route responds instead. A 404 from the program means that it has no such route.
 */
export function livenessRoute(
  { node, host, accessOf }: RouteContext,
  ownRoutes: OwnRoutes | undefined,
): Route {
  const handler: RouteHandler = async (request) =>
    (await ownReply(request)) ?? jsonReply(host, { ok: true, node: node.id });
  return { methods: ["GET", "HEAD"], path: "/livez", permission: "public", handler };

  async function ownReply(request: HttpRequest): Promise<Response | undefined> {
    if (ownRoutes === undefined || !mayUseOwnRoutes(request)) return undefined;
    try {
      const reply = await ownRoutes(wholeRequest(host, request));
      if (reply?.status !== 404) return reply;
      discard(reply);
    } catch (error) {
      if (!(error instanceof RaftLiteError && error.status === 404)) throw error;
    }
    return undefined;
  }

  function mayUseOwnRoutes(request: HttpRequest): boolean {
    try {
      return accessOf(request).permissions.hasAll;
    } catch {
      return false;
    }
  }
}
