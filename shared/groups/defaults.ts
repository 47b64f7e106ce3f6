/** The members of a group, and the times and limits of failover, each with its reason. */

export const MEMBER_IDS = ["A", "B", "C"] as const;

/** After this time without an answer the Worker asks the next member too. */
export const SILENCE_MS = 2000;

/** A member gives up after this time, so that a new attempt can follow. */
export const MAX_ATTEMPT_MS = 5000;

/** How long the Worker waits beyond its limit for a member's own timeout error, which states the outcome more exactly. */
export const LAST_ANSWER_MS = 500;

/** The pause after all members have failed. */
export const ROUND_PAUSE_MS = 200;

/** After repeated errors of the platform the pause before a member is asked again doubles, up to this time. */
export const MAX_ERROR_PAUSE_MS = 1600;

/** A call may reach the log this long after the Worker has given up. It allows for clocks that differ. */
export const CALL_MARGIN_MS = 10_000;

/** A member that has failed is asked last for this time. */
export const ASKED_LAST_MS = 10_000;

/** The maximum number of groups for which the Worker remembers failed members, or an offset between log time and its clock. */
export const MAX_TROUBLED_GROUPS = 1000;

/**
 * How many call ids one write may use. Two are not enough: the second call's `until` may be based on an old entry's time,
 * and clocks can step again.
 */
export const MAX_CALLS_PER_WRITE = 5;
