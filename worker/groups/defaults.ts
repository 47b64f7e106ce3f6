/** The defaults and limits of groups, each with its reason. */

export const GROUPS_BINDING = "RAFT_GROUPS";
export const GROUPS_PATH = "/g";

/** A write waits for the nearest other member, so two of them share a continent. */
export const DEFAULT_LOCATIONS = ["enam", "wnam", "weur"] as const;

/** Time awake is billed, and most groups get one request at a time. Waking takes no election, so sleep can come early. */
export const GROUP_QUIESCE_AFTER_MS = 150;

/** How long the Worker tries the members, unless `?timeout` says otherwise. It outlasts several elections. */
export const GROUP_TIMEOUT_MS = 10_000;

/** After this time without an answer the Worker asks the next member too. */
export const SILENCE_MS = 2000;

/** How long a stale read waits for a member that was blank to get the group's data. It is less than a silence. */
export const CATCH_UP_MS = 1500;

/** A member gives up after this time, so that a new attempt can follow. */
export const LONGEST_ATTEMPT_MS = 5000;

/** How long the Worker waits beyond its limit for a member's own timeout, which knows the outcome better. */
export const LAST_ANSWER_MS = 500;

/** The pause after all members have failed. */
export const ROUND_PAUSE_MS = 200;

/** A call may reach the log this long after the Worker has given up. It allows for clocks that differ. */
export const CALL_MARGIN_MS = 10_000;

/** A member that has failed is asked last for this time. The Worker remembers that for so many groups. */
export const ASKED_LAST_MS = 10_000;
export const MOST_TROUBLED_GROUPS = 1000;

/** Thousands of members share the 128 MB of an isolate, so each has smaller limits than a node of the single cluster. */
export const MEMBER_WAITING_BYTES = 2 << 20;
export const MEMBER_CACHE_BYTES = 256 << 10;
export const MEMBER_WAITS = 1000;
