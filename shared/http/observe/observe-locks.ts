import type { NodeApi } from "../../node/api.ts";
import type { Access } from "../access/access.ts";
import type { StoreReader } from "../context.ts";
import type { SeenLock, SeenLocks } from "./observe-reply.ts";

/** The page asks five times a second, and there may be tens of thousands of locks. */
const MOST_SHOWN = 40;
const MOST_LOOKED_AT = 200;
const HOLDER_LENGTH = 80;

/** The first few locks; null when there are none. Only the leader knows their times. */
export function seenLocks(node: NodeApi, store: StoreReader, access: Access): SeenLocks | null {
  const shown: SeenLock[] = [];
  let lookedAt = 0;
  for (const taken of store.takenKeys?.((key) => access.may("read", key)) ?? []) {
    if (++lookedAt > MOST_LOOKED_AT || shown.length === MOST_SHOWN) return { shown, hasMore: true };
    if (taken === null) continue;
    const { key, session, isDelayed, timer } = taken;
    const leftMs = node.timeLeftMs?.(timer) ?? null;
    shown.push({
      key,
      session: session.id,
      holder: session.name.slice(0, HOLDER_LENGTH),
      isDelayed,
      leftMs: isDelayed || session.ttlMs > 0 ? leftMs && Math.round(leftMs) : "unlimited",
    });
  }
  return shown.length === 0 ? null : { shown, hasMore: false };
}
