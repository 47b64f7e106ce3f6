import type { NodeApi } from "../../node/api.ts";
import { REGISTRATION_NAME } from "../../protocol/registration.ts";
import { RESTORE_SESSION } from "../../store/locks/lock-sessions.ts";
import type { TakenKey } from "../../store/locks/locks.ts";
import { delayTimer } from "../../store/locks/session-timers.ts";

/** The times that lists of locks show. Only the leader knows them, so they are null on other nodes. */

export function timeLeftMs(node: NodeApi, timer: string): number | null {
  const leftMs = node.timeLeftMs(timer);
  return leftMs && Math.round(leftMs);
}

/** How much longer a restored cluster grants no lock. Also null if that time is over. */
export function withheldMs(node: NodeApi): number | null {
  return timeLeftMs(node, delayTimer(RESTORE_SESSION));
}

/** The time until the session expires, or until a key in its lock-delay is free. A restore withholds no registration. */
export function takenForMs(node: NodeApi, { session, isDelayed, timer }: TakenKey): number | null {
  const leftMs = timeLeftMs(node, timer);
  if (leftMs === null || !isDelayed || session.name === REGISTRATION_NAME) return leftMs;
  return Math.max(leftMs, withheldMs(node) ?? 0);
}
