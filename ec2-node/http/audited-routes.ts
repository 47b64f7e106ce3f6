import type { AuditedAction, RouteContext, RoutedRequest } from "../../shared/http/context.ts";
import type { Route } from "../../shared/http/routes.ts";
import type { Metric } from "../../shared/node/observe/metrics.ts";
import { nodeHttpHost } from "./http-host.ts";

/** An audit log. Its methods must not throw. */
export interface NodeAudit {
  /** `appliedIndex` is the node's applied index when the action began. */
  record(
    token: string,
    from: string,
    action: AuditedAction,
    outcome: Promise<unknown>,
    appliedIndex: number,
  ): void;
  metrics(): readonly Metric[];
}

interface Auditing {
  readonly instrument: (route: Route) => Route;
  readonly audit: RouteContext["audit"];
}

/** Connects the routes to an audit log. A caller's address is read when its request begins, because a closed socket has none. */
export function auditing(log: NodeAudit | undefined, appliedIndex: () => number): Auditing {
  if (log === undefined) return { instrument: (route) => route, audit: undefined };
  return {
    instrument: (route) => ({
      ...route,
      handler: (request: RoutedRequest & { from?: string | undefined }) => {
        request.from = nodeHttpHost.callerOf!(request);
        return route.handler(request);
      },
    }),
    audit: ({ access, from = "" }: RoutedRequest & { from?: string }, action, outcome) =>
      log.record(access.rights.name, from, action, outcome, appliedIndex()),
  };
}
