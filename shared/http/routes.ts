import type { IRequest } from "itty-router";
import type { Access } from "./access/access.ts";
import { NO_ACCESS } from "./access/access.ts";
import type { Guard, Guards } from "./access/auth.ts";
import { backupRoute } from "./admin/backup-route.ts";
import { membersRoute, removeMemberRoute } from "./admin/member-routes.ts";
import { isMarked } from "./browser/browser-request.ts";
import { commandRoute, textCommandRoute } from "./command/command-route.ts";
import { consulRoutes } from "./consul/consul-routes.ts";
import type { RouteContext, RoutedRequest, RouteHandler, StoreReader } from "./context.ts";
import { servesLocks } from "./context.ts";
import type { HandlerOptions } from "./handler-options.ts";
import { httpError } from "./http-error.ts";
import { KV_BATCH_PATH, KV_PATH } from "./kv/key-path.ts";
import { keySearchRoute } from "./kv/key-search-route.ts";
import { kvReadRoute } from "./kv/read-route.ts";
import { kvBatchRoute, kvDeleteRoute, kvPutRoute } from "./kv/write-routes.ts";
import { metricsRoute } from "./observe/metrics-route.ts";
import { observeRoute } from "./observe/observe-route.ts";
import { healthRoute, leaderRoute, peersRoute, statusRoute } from "./observe/status-routes.ts";
import { parametersOf } from "./parameters.ts";
import { exchangeRoute, singleRoute, snapshotRoute } from "./raft-routes.ts";
import type { HttpRequest } from "./request.ts";

export interface Route {
  /** ALL: every one. */
  readonly method: string;
  /** As it is shown to people. */
  readonly path: string;
  /** For keys, whose slashes at the end count: the router's own patterns ignore those. */
  readonly pattern?: RegExp;
  readonly handle: (request: IRequest) => Response | Promise<Response>;
}

/** All routes of a node; without a store there are none for keys and values. */
export function routesOf(
  context: RouteContext,
  store: StoreReader | null,
  guard: Guards,
  { acceptText, facts, checkPeer, certificateEndsAt, clientsOnly = false }: HandlerOptions,
): readonly Route[] {
  return [
    ...get("/status", guard.client, statusRoute(context)),
    ...(store !== null
      ? storeRoutes(store)
      : acceptText
        ? commandRoutes(withAllRights, textCommandRoute(context, acceptText))
        : []),
    ...(context.node.backup === undefined ? [] : [backupOf(context)]),
    ...get("/v1/status/leader", guard.client, leaderRoute(context)),
    ...get("/v1/status/peers", guard.client, peersRoute(context)),
    ...get("/v1/members", guard.client, membersRoute(context)),
    {
      method: "DELETE",
      path: "/v1/members/:id",
      handle: guarded(withAllRights, removeMemberRoute(context)),
    },
    ...get("/v1/observe", guard.client, observeRoute(context, store, facts)),
    ...(store === null ? [] : get("/v1/observe/keys", guard.client, keySearchRoute({ ...context, store }))),
    // Load balancers and Prometheus carry no tokens of ours, and neither route shows clients' data.
    ...get("/health", open, healthRoute(context, certificateEndsAt)),
    ...get("/metrics", open, metricsRoute(context, store, certificateEndsAt)),
    ...raft(exchangeRoute(context), "/raft"),
    ...raft(singleRoute(context, "RequestVote"), "/requestVote", "/request_vote"),
    ...raft(singleRoute(context, "AppendEntries"), "/appendEntries", "/append_entries"),
    ...raft(singleRoute(context, "TimeoutNow"), "/timeoutNow", "/timeout_now"),
    ...raft(snapshotRoute(), "/installSnapshot", "/install_snapshot"),
  ];

  function backupOf(context: RouteContext): Route {
    const handle = guarded(readingAll, backupRoute(context));
    return { method: "GET", path: "/v1/backup", handle };
  }

  function storeRoutes(store: StoreReader): Route[] {
    const all = { ...context, store };
    const key = { path: "/v1/kv/KEY", pattern: KV_PATH };
    const read = guarded(guard.client, kvReadRoute(all));
    return [
      ...commandRoutes(guard.client, commandRoute(all)),
      { method: "GET", ...key, handle: read },
      { method: "HEAD", ...key, handle: read },
      { method: "PUT", ...key, handle: guarded(guard.client, kvPutRoute(all)) },
      { method: "DELETE", ...key, handle: guarded(guard.client, kvDeleteRoute(all)) },
      {
        method: "POST",
        path: "/v1/kv",
        pattern: KV_BATCH_PATH,
        handle: guarded(guard.client, kvBatchRoute(all)),
      },
      ...(servesLocks(all) ? consulRoutes(all) : []).map(({ handler, ...route }) => ({
        ...route,
        handle: guarded(guard.client, handler),
      })),
    ];
  }

  function commandRoutes(allowed: Guard, command: RouteHandler): Route[] {
    const handle = guarded(allowed, command);
    return ["/command", "/client", "/client_command"].map((path) => ({ method: "POST", path, handle }));
  }

  /** Closed to every method alike where they are closed for good: each caller, an upgrade included, is told why. */
  function raft(handler: RouteHandler, ...paths: string[]): Route[] {
    const method = clientsOnly ? "ALL" : "POST";
    const handle = guarded(clientsOnly ? guard.raft : forNodes, handler);
    return paths.map((path) => ({ method, path, handle }));
  }

  function withAllRights(request: HttpRequest): Access {
    const access = guard.client(request);
    access.checkAll();
    return access;
  }

  function readingAll(request: HttpRequest): Access {
    const access = guard.client(request);
    access.check("read", "");
    return access;
  }

  function forNodes(request: HttpRequest): Access {
    if (isMarked(request.headers)) {
      throw httpError(403, "raft-routes-closed", "the nodes' routes are closed to browsers");
    }
    checkPeer?.(request);
    return guard.raft(request);
  }
}

const open: Guard = () => NO_ACCESS;

function get(path: string, allowed: Guard, handler: RouteHandler): Route[] {
  const handle = guarded(allowed, handler);
  return ["GET", "HEAD"].map((method) => ({ method, path, handle }));
}

/** The guard sees the request before anything is parsed or read. */
function guarded(allowed: Guard, handler: RouteHandler) {
  return (request: IRequest) => {
    const access = allowed(request);
    const parameters = parametersOf(request.url);
    return handler(Object.assign(request as unknown as RoutedRequest, { parameters, access }));
  };
}
