import type { LockContext, RouteHandler } from "../context.ts";
import { httpError } from "../http-error.ts";
import { parameter } from "../parameters.ts";
import { jsonReply } from "../reply.ts";
import {
  createSessionRoute,
  destroySessionRoute,
  readSessionsRoute,
  renewSessionRoute,
} from "./session-routes.ts";
import { MIN_TTL_MS, NS_PER_MS } from "./session-terms.ts";
import { withTextErrors } from "./text-errors.ts";
import { transactionRoute } from "./transaction-route.ts";

/** Clients choose what to use by Consul's version. This one has all of the verbs that are here. */
const CONSUL_VERSION = "1.16.0";
const DATACENTER = "dc1";

interface ConsulRoute {
  readonly method: "GET" | "PUT";
  readonly path: string;
  readonly pattern: RegExp;
  readonly handler: RouteHandler;
}

/** Sessions and transactions. */
export function consulRoutes(context: LockContext): ConsulRoute[] {
  const route = (method: ConsulRoute["method"], path: string, handler: RouteHandler): ConsulRoute => {
    const pattern = new RegExp(`^${path.replace(/\/[A-Z]+$/, "(?:/(?<name>[^/]*))?")}/?$`);
    return { method, path, pattern, handler: withTextErrors(context, inDatacenter(handler)) };
  };
  return [
    route("PUT", "/v1/session/create", createSessionRoute(context)),
    route("PUT", "/v1/session/destroy/ID", destroySessionRoute(context)),
    route("PUT", "/v1/session/renew/ID", renewSessionRoute(context)),
    route("GET", "/v1/session/info/ID", readSessionsRoute(context, "info")),
    route("GET", "/v1/session/list", readSessionsRoute(context, "list")),
    route("GET", "/v1/session/node/NODE", readSessionsRoute(context, "node")),
    route("PUT", "/v1/txn", transactionRoute(context)),
    route("GET", "/v1/agent/self", agentRoute(context)),
  ];
}

/** A client that names another datacenter means other locks than those of this cluster. */
function inDatacenter(route: RouteHandler): RouteHandler {
  return (request) => {
    if ((parameter(request, "dc") || DATACENTER) === DATACENTER) return route(request);
    const message = `No path to datacenter: there is only ${DATACENTER}; leave out dc`;
    throw httpError(500, "unknown-datacenter", message);
  };
}

/** The fields that clients read before they make a session. */
function agentRoute({ node, host }: LockContext): RouteHandler {
  return () =>
    jsonReply(host, {
      Config: {
        NodeName: node.id,
        Datacenter: DATACENTER,
        Server: true,
        Version: CONSUL_VERSION,
        SessionTTLMin: MIN_TTL_MS * NS_PER_MS,
      },
      DebugConfig: { SessionTTLMin: `${MIN_TTL_MS / 1000}s` },
      Member: { Name: node.id },
    });
}
