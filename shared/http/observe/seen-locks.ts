import type { NodeApi } from "../../node/api.ts";
import { isQueueKey, RECEIPT_KEYS } from "../../protocol/own-keys.ts";
import type { TakenKey } from "../../store/locks/locks.ts";
import type { Access } from "../access/access.ts";
import type { HttpContext, RoutedRequest, RouteHandler, StoreReader } from "../context.ts";
import { badValue, parameter } from "../parameters.ts";
import { lockWaiters } from "./lock-waiters.ts";
import type { ListEnd, SeenLock, SeenLocks, SeenSession } from "./observe-reply.ts";
import { listReply, PAGE_ITEMS } from "./page-list.ts";

/** Locks and sessions for the web page, from this node's applied state. Only the leader knows their expiry times. */

/** Limits for GET /v1/observe, because there may be tens of thousands of locks. */
const MAX_LOCKS_OBSERVED = 40;
const MAX_LOCKS_SCANNED = 200;
const HOLDER_LENGTH = 80;

/** The first few locks and waiters, for GET /v1/observe; null when there are none. */
export function seenLocks(node: NodeApi, store: StoreReader, access: Access): SeenLocks | null {
  const shown: SeenLock[] = [];
  const waiters = lockWaiters(store, access, MAX_LOCKS_OBSERVED);
  const seen = { shown, ...(waiters.length > 0 && { waiters }) };
  let scanned = 0;
  for (const taken of store.takenKeys((key) => !isQueueKey(key) && access.may("read", key))) {
    if (++scanned > MAX_LOCKS_SCANNED || shown.length === MAX_LOCKS_OBSERVED)
      return { ...seen, hasMore: true };
    if (taken !== null) shown.push(seenLock(node, taken));
  }
  return shown.length + waiters.length === 0 ? null : { ...seen, hasMore: false };
}

/** GET /v1/observe/locks: a page of the keys that are locked or in their lock-delay. */
export function lockListRoute(context: HttpContext): RouteHandler {
  const { node, store } = context;
  function* locks(access: Access, after: number): Generator<SeenLock | ListEnd | null, void> {
    let [position, found] = [0, 0];
    const isWanted = (key: string) =>
      !isQueueKey(key) && !key.startsWith(RECEIPT_KEYS) && access.may("read", key) && ++position > after;
    for (const taken of store.takenKeys(isWanted)) {
      if (taken !== null && ++found > PAGE_ITEMS) return yield { next: String(position - 1) };
      yield taken && seenLock(node, taken);
    }
  }
  return (request) => listReply(context, locks(request.access, positionIn(request)));
}

/** GET /v1/observe/sessions: a page of the sessions that GET /v1/session/list would show. */
export function sessionListRoute(context: HttpContext): RouteHandler {
  const { node, store } = context;
  function* sessions(access: Access, after: number): Generator<SeenSession | ListEnd, void> {
    const all = [...store.sessions.values()].filter(
      (session) => access.owns(session) || access.may("read", ""),
    );
    const end = after + PAGE_ITEMS;
    for (const { id, name, ttl, ttlMs, lockDelayMs, behavior } of all.slice(after, end)) {
      const leftMs = ttlMs > 0 ? timeLeftMs(node, id) : "unlimited";
      yield { id, name, ttl, ttlMs, lockDelayMs, behavior, leftMs };
    }
    if (all.length > end) yield { next: String(end) };
  }
  return (request) => listReply(context, sessions(request.access, positionIn(request)));
}

function seenLock(node: NodeApi, { key, session, isDelayed, timer }: TakenKey): SeenLock {
  return {
    key,
    session: session.id,
    holder: session.name.slice(0, HOLDER_LENGTH),
    isDelayed,
    leftMs: isDelayed || session.ttlMs > 0 ? timeLeftMs(node, timer) : "unlimited",
  };
}

function timeLeftMs(node: NodeApi, timer: string): number | null {
  const leftMs = node.timeLeftMs(timer);
  return leftMs && Math.round(leftMs);
}

function positionIn(request: RoutedRequest): number {
  const after = parameter(request, "after") ?? "";
  if (!/^\d{0,15}$/.test(after)) throw badValue("after", after, 'the "next" value from the previous page');
  return Number(after);
}
