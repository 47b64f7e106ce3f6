import type { Access } from "./access/access.ts";
import type { NodeContext, StoreReader } from "./context.ts";
import type { SeenLock, SeenLocks } from "./look.ts";

/** The page asks five times a second, and there may be tens of thousands of locks. */
const MOST_SHOWN = 40;
const LOOKED_AT_ONCE = 200;
const HOLDER_LENGTH = 80;

/** The first few locks that the caller may read; null when there are none. Only the leader knows their times. */
export async function seenLocks(
  { node, pacer }: NodeContext,
  store: StoreReader,
  access: Access,
): Promise<SeenLocks | null> {
  const shown: SeenLock[] = [];
  let lookedAt = 0;
  for (const taken of store.takenKeys?.() ?? []) {
    if (lookedAt++ === LOOKED_AT_ONCE) {
      if (access.may("read", "")) return { shown, hasMore: true };
      // The locks of a limited token may come after all others.
      await pacer.turn();
      pacer.done(LOOKED_AT_ONCE);
      lookedAt = 1;
    }
    if (taken === null || !access.may("read", taken.key)) continue;
    if (shown.length === MOST_SHOWN) return { shown, hasMore: true };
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
