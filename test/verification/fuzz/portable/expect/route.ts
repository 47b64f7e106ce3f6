import type { SentRequest } from "../request.ts";
import { expectBatch } from "./batch.ts";
import { expectCommand } from "./command.ts";
import type { Circumstances, Expectation, Fault } from "./expectation.ts";
import { fault } from "./expectation.ts";
import { expectKey } from "./kv.ts";
import { expectExchange, expectSingle } from "./nodes.ts";
import { decodes, headerOf, Query } from "./query.ts";

type Guarded = "open" | "client" | "nodes";

interface Route {
  readonly guarded: Guarded;
  readonly expect: (request: SentRequest, at: Circumstances) => Expectation;
}

/** The routes by path, except those under /v1/kv/. */
const ROUTES: Readonly<Record<string, Readonly<Record<string, Route>>>> = {
  "/status": observing(expectStatus),
  "/v1/status/leader": observing(() => ({ type: "leader" })),
  "/v1/status/peers": observing(() => ({ type: "peers" })),
  "/health": observing(() => ({ type: "health" }), "open"),
  "/metrics": observing(() => ({ type: "metrics" }), "open"),
  "/command": posting("client", expectCommand),
  "/client": posting("client", expectCommand),
  "/client_command": posting("client", expectCommand),
  "/raft": posting("nodes", expectExchange),
  "/requestVote": posting("nodes", expectSingle("RequestVote")),
  "/request_vote": posting("nodes", expectSingle("RequestVote")),
  "/appendEntries": posting("nodes", expectSingle("AppendEntries")),
  "/append_entries": posting("nodes", expectSingle("AppendEntries")),
  "/timeoutNow": posting("nodes", expectSingle("TimeoutNow")),
  "/timeout_now": posting("nodes", expectSingle("TimeoutNow")),
  "/installSnapshot": posting("nodes", refuseSnapshot),
  "/install_snapshot": posting("nodes", refuseSnapshot),
};

export function expectationOf(request: SentRequest, at: Circumstances): Expectation {
  // Routes are matched on the normalized path, in which the URL class has resolved dots and replaced backslashes.
  const { pathname } = new URL(`http://node.test${request.target}`);
  const routes = routesAt(request, pathname, at);
  if (routes === null) return { type: "refused", faults: unrouted(pathname, fault(404, "unknown-route")) };
  const route = Object.hasOwn(routes, request.method) ? routes[request.method] : undefined;
  if (route !== undefined) {
    return isAllowed(request, route.guarded, at)
      ? route.expect(request, at)
      : { type: "refused", faults: [fault(401, "unauthorized")] };
  }
  if (request.method === "OPTIONS" && decodes(pathname)) return { type: "options" };
  return { type: "refused", faults: unrouted(pathname, fault(405, "method-not-allowed")) };
}

function routesAt(request: SentRequest, pathname: string, at: Circumstances): Record<string, Route> | null {
  const sent = sentKey(request);
  const resolved = encodedKey(pathname);
  if (resolved === null) {
    // For the key methods, a path that was sent under /v1/kv names a key, even if normalizing it would lead elsewhere.
    const isKey = at.keepsPaths && sent !== null && KEY_METHODS.has(request.method);
    return isKey ? keyRoutes(sent, at) : (ROUTES[pathname.replace(/\/+$/, "")] ?? null);
  }
  return {
    // If the path as sent is not a key's path, "%" stands in for it: an invalid key, which no client can write.
    ...keyRoutes(at.keepsPaths ? (sent ?? "%") : resolved, at),
    ...(resolved === "" && { POST: { guarded: "client" as const, expect: expectBatch } }),
  };
}

const KEY_METHODS = new Set(["GET", "HEAD", "PUT", "DELETE"]);

function keyRoutes(encoded: string, at: Circumstances): Record<string, Route> {
  const key: Route = { guarded: "client", expect: (one) => expectKey(one, encoded, at) };
  return { GET: key, HEAD: key, PUT: key, DELETE: key };
}

function sentKey({ target }: SentRequest): string | null {
  return encodedKey(target.split("?")[0] ?? "");
}

/** Returns the part of a path after /v1/kv, or null if the path does not name a key. */
function encodedKey(path: string): string | null {
  const found = /^\/v1\/kv(?:\/(.*))?$/s.exec(path);
  return found === null ? null : (found[1] ?? "");
}

function observing(expect: Route["expect"], guarded: Guarded = "client"): Record<string, Route> {
  return { GET: { guarded, expect }, HEAD: { guarded, expect } };
}

function posting(guarded: Guarded, expect: Route["expect"]): Record<string, Route> {
  return { POST: { guarded, expect } };
}

function expectStatus(request: SentRequest): Expectation {
  const query = new Query(request);
  const text = query.text("log");
  const isAll = text === "all";
  if (text !== null && !isAll && !/^[0-9]{1,15}$/.test(text)) query.wrong();
  if (query.faults.length > 0) return { type: "refused", faults: query.faults };
  return { type: "status", limit: isAll ? Number.POSITIVE_INFINITY : Number(text ?? 100) };
}

function refuseSnapshot(): Expectation {
  return { type: "refused", faults: [fault(501, "snapshots-not-supported")] };
}

function unrouted(pathname: string, otherwise: Fault): Fault[] {
  return decodes(pathname) ? [otherwise] : [otherwise, fault(400, "bad-path")];
}

/**
 * Whether the request is authorized. The secret is valid for all routes, the token for client routes. A route without a
 * configured credential is open.
 */
function isAllowed(request: SentRequest, guarded: Guarded, { secret, token }: Circumstances): boolean {
  const needed = guarded === "client" ? token : guarded === "nodes" ? secret : null;
  if (needed === null) return true;
  const shown = /^bearer +(.*)$/i.exec(headerOf(request, "authorization") ?? "")?.[1];
  return shown !== undefined && (shown === needed || shown === secret);
}
