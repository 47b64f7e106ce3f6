import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { isFromBrowser } from "../../shared/http/browser/browser-request.ts";
import { isRouteSegment } from "../../shared/protocol/ids.ts";
import type { KnownOptions } from "../../shared/util/known-options.ts";
import { refuseUnknownOptions } from "../config/check-options.ts";
import type { ConfiguredNode } from "../config/config.ts";
import { badConfiguration } from "../config/config.ts";
import { DEFAULT_BINDING } from "../config/defaults.ts";
import type { Environment } from "../config/load-environment.ts";
import { checkBinding, loadEnvironment } from "../config/load-environment.ts";
import type { LeaderSource } from "../durable-object/create-raft-object.ts";
import { refuse } from "../http/drain.ts";
import { PATH_HEADER } from "../http/headers.ts";
import { withoutPage } from "../http/page-rules.ts";
import { checkPath } from "../http/path-prefix.ts";
import type { AuthorizeResult } from "../http/protection.ts";
import type { PlatformStub, StubOptions } from "../platform/platform-types.ts";
import { Front } from "./front.ts";

export interface RaftWorkerOptions<Binding extends string = string> {
  /** The binding name for the cluster's Durable Objects in wrangler.toml. Default: `RAFT`. */
  readonly binding?: Binding | undefined;
  /**
   * The path prefix under which your Worker serves the cluster. With `/raft`, `/raft/A/status` maps to `/status` on node A.
   * The prefix must begin with a slash and must not end with one. By default, the cluster is served at the root.
   */
  readonly path?: string | undefined;
  /**
   * The first path segments of your custom routes (the `fetch` option of `createRaftObject`). With `["tally"]`, the Worker
   * picks a node for `/tally`, as it does for `/status`. Other custom routes need a node's name in the path: `/A/tally`.
   */
  readonly routes?: readonly string[] | undefined;
  /**
   * Decides whether an HTTP request is served. `fetch` responds with 403 `forbidden` if it returns false or a `Response` that
   * is not `ok`. It may read the body only from a clone. It is not called for `/health`, `/metrics`, peer routes, requests
   * with the cluster's secret, or `call`. If RAFT_TOKEN is set, a request needs the token too. With neither, the Worker
   * responds with 403 `protected` under a public host name; `() => "all"` serves everyone.
   *
   * If the cluster hosts an object or a state machine and RAFT_TOKEN is not set, `true` opens only the object's methods and
   * watches and your own routes. `"all"` also opens the other routes, such as backups, and any other string is an error.
   */
  readonly authorize?: ((request: Request) => AuthorizeResult | Promise<AuthorizeResult>) | undefined;
}

export interface MethodOptions {
  /**
   * Retries on another node even if the first node may have executed the method. Use it only for methods that are safe to
   * run twice, for example because the state machine deduplicates requests by sequence number.
   */
  readonly retryUnknown?: boolean | undefined;
}

/** The Worker in front of a cluster's Durable Objects. `Binding` is the name of their binding. */
export interface RaftWorker<Binding extends string = typeof DEFAULT_BINDING> {
  /**
   * Handles a client request. Never rejects: errors are returned as problem details, and a misconfigured `env` results in
   * 500 `bad-configuration`. `env` must be the object that the platform passes to the Worker.
   */
  fetch(request: Request, env: object): Promise<Response>;
  /**
   * Calls a method of your own class: `cluster.call(env, (node) => node.add(5))`. The node is chosen as in `fetch`: the
   * leader first if it is known, and failed nodes last. If that node does not respond or finds no leader, and the call
   * definitely changed nothing, the next node is tried. A method should therefore execute only one command. Rejects with the
   * method's error; a RaftLiteError keeps its `code`, `status` and `details`.
   */
  call<Stub, Result>(
    env: { readonly [Name in Binding]: { getByName(name: string): Stub } },
    method: (node: Stub) => PromiseLike<Result>,
    options?: MethodOptions,
  ): Promise<Result>;
}

/** The retry options for stubs. A retry is safe, because the platform retries only a request that certainly did not arrive. */
const retry = { maxRetries: 1, timeoutMs: 2000 };

const METHOD_OPTIONS: KnownOptions<MethodOptions> = { retryUnknown: true };
const OPTIONS: KnownOptions<RaftWorkerOptions> = { binding: true, path: true, routes: true, authorize: true };

/**
 * Creates a handler that you can use as a Worker's default export or call from your own handler. `/A/status` maps to
 * `/status` on node A. If the path does not specify a node, the Worker picks one, preferring the leader if it is known.
 *
 * Throws `wrong-usage` for invalid options.
 *
 * @example
 * export default createRaftWorker({ binding: "TALLY" });
 */
export function createRaftWorker<const Binding extends string = typeof DEFAULT_BINDING>(
  options: RaftWorkerOptions<Binding> = {},
): RaftWorker<Binding> {
  const { binding = DEFAULT_BINDING, path = "", routes = [], authorize } = options;
  refuseUnknownOptions("createRaftWorker", options, OPTIONS);
  checkBinding(binding);
  checkPath(path);
  checkRoutes(routes);
  if (authorize !== undefined && typeof authorize !== "function")
    throw usageError("authorize must be a function");
  const fronts = new WeakMap<Environment, Front | RaftLiteError>();

  /** Returns the `Front` (request router) for the current settings. All requests share it, because it remembers the leader. */
  function frontOf(env: object): Front | RaftLiteError {
    const environment = loadEnvironment(env, binding);
    if (environment instanceof RaftLiteError) return environment;
    const front = fronts.get(environment) ?? createFront(environment);
    fronts.set(environment, front);
    return front;
  }

  function createFront({ config, durableObjects }: Environment): Front | RaftLiteError {
    const ambiguous = config.nodes.find(({ id }) => routes.includes(id));
    if (ambiguous !== undefined) return namedLikeRoute(ambiguous);
    const call = (node: ConfiguredNode, request: Request) =>
      node.url === null
        ? stubOf(durableObjects, node).fetch(withPath(request, path))
        : askElsewhere(node.url, request);
    const askLeader = (node: ConfiguredNode) =>
      (stubOf(durableObjects, node) as PlatformStub & LeaderSource).raftLeader();
    return new Front(config, call, { path, routes, authorize }, askLeader);
  }

  return {
    async fetch(request, env) {
      const front = frontOf(env);
      return await (front instanceof Front ? front.handle(request) : refuse(request, front));
    },
    async call(env, method, options = {}) {
      refuseUnknownOptions("call", options, METHOD_OPTIONS);
      const { retryUnknown = false } = options;
      const front = frontOf(env);
      if (!(front instanceof Front)) throw front;
      const { [binding as Binding]: durableObjects } = env;
      return await front.callMethod((node) => method(stubOf(durableObjects, node)), retryUnknown);
    },
  };
}

function askElsewhere(url: string, request: Request): Promise<Response> {
  const headers = isFromBrowser(request.headers) ? withoutPage(request) : request.headers;
  const target = request.url.replace(/^[a-z]+:\/\/[^/]+/i, url);
  // Redirects are not followed: a node sends none, and the client's token must not go to another server.
  return fetch(target, new Request(request, { redirect: "manual", headers }));
}

/** Passes the Worker's path to the Durable Object in a header. A header of that name from the client is replaced. */
function withPath(request: Request, path: string): Request {
  if (path === "" && !request.headers.has(PATH_HEADER)) return request;
  const forwarded = new Request(request);
  forwarded.headers.set(PATH_HEADER, path);
  return forwarded;
}

function stubOf<Stub>(
  durableObjects: { getByName(name: string, options?: StubOptions): Stub },
  { id, location }: ConfiguredNode,
): Stub {
  return durableObjects.getByName(id, location === null ? { retry } : { retry, locationHint: location });
}

function checkRoutes(routes: unknown): void {
  if (!Array.isArray(routes)) throw usageError('routes must be an array of strings, for example ["tally"]');
  for (const route of routes as unknown[]) {
    const shown = JSON.stringify(route);
    if (typeof route !== "string" || !/^[\w.~-]+$/.test(route)) {
      throw usageError(
        `routes: ${shown} is not the first segment of a path; for example, use "tally" for /tally`,
      );
    }
    if (isRouteSegment(route)) throw usageError(`routes: ${shown} conflicts with a built-in route`);
  }
}

function namedLikeRoute(node: ConfiguredNode): RaftLiteError {
  const error = badConfiguration(
    `RAFT_NODES: "${node.id}" is a route of this Worker (createRaftWorker, routes), so no node can have that name`,
  );
  console.error(`raft-lite: ${error.message}`);
  return error;
}
