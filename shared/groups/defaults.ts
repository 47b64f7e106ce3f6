/** The members of a group, and the times and limits of failover, each with its reason. */

export const MEMBER_IDS = ["A", "B", "C"] as const;

/** If a member has not responded within this time, the routing Worker also sends the request to the next member. */
export const SILENCE_MS = 2000;

/** The longest timeout of one attempt at a member. The member then gives up, so that a new attempt can follow. */
export const MAX_ATTEMPT_MS = 5000;

/**
 * How long the routing Worker waits for pending attempts after its own timeout. A member's error may still arrive and show
 * that the write was not executed. Without it, the Worker must report an unknown outcome.
 */
export const LAST_ANSWER_MS = 500;

/**
 * Returns `SILENCE_MS`, or less for a request with a short timeout. A silent member then gets half of the time that the
 * client waits, which leaves the other half for the next member.
 */
export function silenceMsOf(timeoutMs: number): number {
  return Math.min(SILENCE_MS, (timeoutMs + LAST_ANSWER_MS) / 2);
}

/** The pause after all members have failed. */
export const ROUND_PAUSE_MS = 200;

/** The maximum backoff before a member is retried. The backoff doubles with each repeated platform error. */
export const MAX_ERROR_PAUSE_MS = 1600;

/** How long an idempotency key stays valid after the routing Worker's timeout. The margin allows for clock skew. */
export const CALL_MARGIN_MS = 10_000;

/** For this long after a member has failed, requests try the other members first. */
export const ASKED_LAST_MS = 10_000;

/**
 * The maximum number of groups for which the routing Worker remembers problems: failed members, or an offset between the
 * group's clock and its own.
 */
export const MAX_TROUBLED_GROUPS = 1000;

/**
 * How many idempotency keys one write may use. If a group rejects a key's expiry time because of clock skew, the
 * write is retried with a new key, based on the time that the group reported. One such retry is not enough: that time may
 * come from an old log entry, and clocks can jump again.
 */
export const MAX_CALLS_PER_WRITE = 5;
