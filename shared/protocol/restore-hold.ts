/**
 * How long a restored cluster grants no lock. The backup lacks the locks that were acquired after it. A holder of one with a TTL
 * of up to 30 s has noticed the loss by then, and has had 3 s to stop its work.
 */
export const RESTORE_HOLD_MS = 33_000;
