import type { IRequest, IttyRouterType } from "itty-router";
import { IttyRouter } from "itty-router";
import { RaftLiteError } from "../errors.ts";
import type { NodeApi } from "../node/api.ts";
import { guards } from "./access/auth.ts";
import { behindPageRules } from "./browser/page-gate.ts";
import type { StoreReader } from "./context.ts";
import type { HandlerOptions } from "./handler-options.ts";
import type { HttpHost } from "./host.ts";
import { webHost, wholeRequest } from "./host.ts";
import { httpError } from "./http-error.ts";
import { KV_BATCH_PATH, KV_PATH } from "./kv/key-path.ts";
import { Pacer } from "./pacer.ts";
import { errorReply, publicError } from "./reply.ts";
import type { HttpRequest } from "./request.ts";
import type { Route } from "./routes.ts";
import { routesOf } from "./routes.ts";
import { unrouted } from "./unrouted.ts";

/**
 * A node's whole HTTP face; without a store there are no routes for keys and values. The handler takes any request and
 * always resolves with a reply: problem details (RFC 9457) for everything that goes wrong. Throws `bad-credential` for
 * a secret or token that no header can carry.
 */
export function createHandler(
  node: NodeApi,
  store: StoreReader | null,
  options: HandlerOptions = {},
): (request: HttpRequest) => Promise<Response> {
  const host = options.host ?? webHost;
  const guard = guards(options);
  const onPeerRequest = options.onPeerRequest ?? (() => undefined);
  const context = { node, host, onPeerRequest, accessOf: guard.client, pacer: new Pacer() };
  const routes = routesOf(context, store, guard, options);
  const router = routerOf(routes);
  const shortcut = shortcuts(host, routes);
  const listed = router.routes
    .filter(([method]) => method !== "ALL")
    .map(([method, pattern, , path]) => ({ method, pattern, path: path ?? "" }));

  const answer = async (request: HttpRequest): Promise<Response> => {
    try {
      const route = shortcut(request);
      const reply: Response | undefined = await (route ? route(request as IRequest) : router.fetch(request));
      return reply ?? (await ownReply(request)) ?? unrouted(host, listed, request);
    } catch (error) {
      return refuse(request, error);
    }
  };
  const refuse = (request: HttpRequest, error: unknown): Response => {
    const known = error instanceof RaftLiteError ? error : (fromUrl(request) ?? publicError(error));
    if (known.code === "internal") options.onError?.(known.cause);
    node.countRefusal?.(known.code);
    return errorReply(host, request, known);
  };
  if (options.pages === false) return answer;
  const rules = { ...options.pages, members: () => node.memberUrls?.() ?? [] };
  const answerAny = behindPageRules(host, rules, answer, refuse);
  return (request) => (host.isFromProgram?.(request) ? answer(request) : answerAny(request));

  async function ownReply(request: HttpRequest): Promise<Response | undefined> {
    if (options.fetch === undefined) return undefined;
    guard.client(request).checkAll();
    return await options.fetch(wholeRequest(host, request));
  }
}

/** Tries route by route, by patterns that take names out of the path. */
function routerOf(routes: readonly Route[]): IttyRouterType {
  const router = IttyRouter();
  for (const { method, path, pattern, handle } of routes) {
    if (pattern === undefined) router[method.toLowerCase()]?.(path, handle);
    else router.routes.push([method, pattern, [handle], path]);
  }
  return router;
}

/**
 * Finds what nearly all requests ask for by their path alone, without a URL being made of it and without trying route
 * by route. undefined: the router must look.
 */
function shortcuts(
  host: HttpHost,
  routes: readonly Route[],
): (request: HttpRequest) => Route["handle"] | undefined {
  const exact = new Map<string, Route["handle"]>();
  const keyed = new Map<string, Route["handle"]>();
  for (const { method, path, pattern, handle } of routes) {
    if (pattern === KV_PATH) keyed.set(method, handle);
    else if (pattern === undefined || pattern === KV_BATCH_PATH) exact.set(`${method} ${path}`, handle);
  }
  return (request) => {
    const path = host.plainPath?.(request);
    // The path as it was sent decides, where it is known: `/v1/kv/..` names a key, but the URL class would resolve it.
    if ((path ?? host.sentPath?.(request))?.startsWith("/v1/kv/")) return keyed.get(request.method);
    return path === undefined ? undefined : exact.get(`${request.method} ${path}`);
  };
}

/** The router parses the URL first; a host header such as `h:99999` makes that fail. */
function fromUrl(request: HttpRequest): RaftLiteError | undefined {
  if (URL.canParse(request.url)) return undefined;
  return httpError(400, "bad-url", "the request's host or path is not a valid URL");
}
