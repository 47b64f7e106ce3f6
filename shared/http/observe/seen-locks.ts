import type { NodeApi } from "../../node/api.ts";
import { isLockKey, lockNameOf } from "../../protocol/own-keys.ts";
import { isRegistration } from "../../protocol/registration.ts";
import type { LockFilter, TakenKey } from "../../store/locks/locks.ts";
import type { Access } from "../access/access.ts";
import type { HttpContext, RoutedRequest, RouteHandler, StoreReader } from "../context.ts";
import { preview } from "../kv/key-search-route.ts";
import { badValue, flag, parameter } from "../parameters.ts";
import { takenForMs, timeLeftMs } from "./lock-times.ts";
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
  for (const taken of store.takenKeys((key) => isLockKey(key) && access.may("read", key))) {
    if (++scanned > MAX_LOCKS_SCANNED || shown.length === MAX_LOCKS_OBSERVED)
      return { ...seen, hasMore: true };
    if (taken !== null) shown.push(seenLock(node, taken));
  }
  return shown.length + waiters.length === 0 ? null : { ...seen, hasMore: false };
}

/**
 * GET /v1/observe/locks: a page of the locks that are held or in their lock-delay, sorted by name. With `?registrations`, a
 * page of the registrations and their values.
 */
export function lockListRoute(context: HttpContext): RouteHandler {
  const { node, store } = context;
  // Two sessions can hold one name: one its key, and the other its guard key.
  const cursorOf = (key: string, session: string) => `${lockNameOf(key)}\0${session}`;
  function* locks(
    access: Access,
    after: string,
    registrations: boolean,
  ): Generator<SeenLock | ListEnd | null, void> {
    // The store's locks are unsorted. Keep the first page seen so far, and one more row to know whether a page follows.
    const rows: { readonly cursor: string; readonly taken: TakenKey }[] = [];
    const isWanted: LockFilter = (key, { id, name: holder }, isDelayed) => {
      if (!isLockKey(key) || isRegistration({ key, holder, isDelayed }) !== registrations) return false;
      const [cursor, last] = [cursorOf(key, id), rows[PAGE_ITEMS]?.cursor];
      return cursor > after && (last === undefined || cursor < last) && access.may("read", key);
    };
    for (const taken of store.takenKeys(isWanted)) {
      yield null;
      if (taken === null) continue;
      const cursor = cursorOf(taken.key, taken.session.id);
      const at = rows.findLastIndex((row) => row.cursor <= cursor);
      if (rows[at]?.cursor !== cursor) rows.splice(at + 1, 0, { cursor, taken });
      rows.splice(PAGE_ITEMS + 1);
    }
    for (const { taken } of rows.slice(0, PAGE_ITEMS)) {
      const lock = seenLock(node, taken);
      if (!registrations) yield lock;
      else for (const stored of preview(store, taken.key)) yield stored && { ...lock, value: stored.value };
    }
    if (rows.length > PAGE_ITEMS) yield { next: rows[PAGE_ITEMS - 1]!.cursor };
  }
  return (request) =>
    listReply(
      context,
      locks(request.access, parameter(request, "after") ?? "", flag(request, "registrations")),
    );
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

function seenLock(node: NodeApi, taken: TakenKey): SeenLock {
  const { key, session, isDelayed } = taken;
  return {
    key,
    session: session.id,
    holder: session.name.slice(0, HOLDER_LENGTH),
    isDelayed,
    leftMs: isDelayed || session.ttlMs > 0 ? takenForMs(node, taken) : "unlimited",
  };
}

function positionIn(request: RoutedRequest): number {
  const after = parameter(request, "after") ?? "";
  if (!/^\d{0,15}$/.test(after)) throw badValue("after", after, 'the "next" value from the previous page');
  return Number(after);
}
