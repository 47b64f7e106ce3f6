import { isLockKey, lockNameOf } from "../../protocol/own-keys.ts";
import type { Access } from "../access/access.ts";
import type { HttpContext, RouteHandler } from "../context.ts";
import { shown } from "../host-view.ts";
import { jsonArrayBody } from "../json-array.ts";
import { requestOptions } from "../parameters.ts";
import { freshReply, jsonText } from "../reply.ts";
import { takenForMs, withheldMs } from "./lock-times.ts";
import { lockWaiters } from "./lock-waiters.ts";
import type { SeenWaiter } from "./observe-reply.ts";

/** The most waiters in a response. They are collected without yielding, so an unlimited number could block the event loop. */
const MAX_WAITERS = 1_000;

/** A key that a session holds, or that its lock-delay still blocks. */
export interface ListedLock {
  readonly lock: string;
  /** The session's name. */
  readonly holder: string;
  readonly session: string;
  /** True if the holder's session has ended and the key is still in its lock-delay. */
  readonly isDelayed: boolean;
  /** 0: the session does not expire. */
  readonly ttlMs: number;
  /** The time until the session expires unless renewed, or until a delayed lock is free. Only the leader knows this time. */
  readonly expiresInMs: number | null;
}

export interface LocksReply {
  /** The leader's URL, if that is another node. */
  readonly leaderAddress: string | null;
  /** How much longer a restored cluster grants no lock. Only the leader reports it. */
  readonly withheldMs?: number;
  readonly locks: readonly ListedLock[];
  /** The sessions that wait for locks. */
  readonly waiters?: readonly SeenWaiter[];
}

/** GET /v1/locks: all locks that the caller may read. A long list is streamed, and is not a consistent snapshot. */
export function locksRoute(context: HttpContext): RouteHandler {
  const { node, store, host, view, pacer } = context;
  return async (request) => {
    await node.read(requestOptions(request));
    const { state, raft } = node.status(0);
    const leaderAddress = state === "Leader" ? null : shown(view, request, raft.leaderAddress);
    await pacer.turn();
    const heldMs = withheldMs(node);
    const withheld = heldMs === null ? "" : `"withheldMs":${heldMs},`;
    const around = {
      before: `{"leaderAddress":${jsonText(leaderAddress)},${withheld}"locks":`,
      behind: `,"waiters":${jsonText(lockWaiters(store, request.access, MAX_WAITERS))}}`,
    };
    return freshReply(host, jsonArrayBody(lockTexts(context, request.access), pacer, around));
  };
}

/**
 * Yields each lock as JSON. If a lock's key was deleted, the lock is still listed through the guard key that the client also
 * holds.
 */
function* lockTexts({ node, store }: HttpContext, access: Access): Generator<string | null, void> {
  const listed = new Set<string>();
  for (const taken of store.takenKeys()) {
    if (taken === null || !isLockKey(taken.key) || !access.may("read", taken.key)) {
      yield null;
      continue;
    }
    const { key, session, isDelayed } = taken;
    const lock = lockNameOf(key);
    const row: ListedLock = {
      lock,
      holder: session.name,
      session: session.id,
      isDelayed,
      ttlMs: session.ttlMs,
      expiresInMs: isDelayed || session.ttlMs > 0 ? takenForMs(node, taken) : null,
    };
    yield listed.has(session.id + lock) ? null : jsonText(row);
    listed.add(session.id + lock);
  }
}
