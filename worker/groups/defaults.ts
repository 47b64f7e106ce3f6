/** The defaults and limits of groups, each with its reason. */

export const GROUPS_BINDING = "RAFT_GROUPS";
export const GROUPS_PATH = "/g";

/**
 * Time awake is billed, and most groups get one request at a time. Waking needs no election, so a group can become
 * quiet early.
 */
export const GROUP_QUIESCE_AFTER_MS = 150;

/** How long the Worker tries the members, unless `?timeout` says otherwise. It outlasts several elections. */
export const GROUP_TIMEOUT_MS = 10_000;

/**
 * How long a stale read waits for a member that was blank to get the group's data. It is less than `SILENCE_MS`, the
 * failover time.
 */
export const CATCH_UP_MS = 1500;

/** The maximum length of a watched read's name and argument, so that a socket's attachment fits into its 2,048 bytes. */
export const MAX_WATCH_LENGTH = 1900;

/** Thousands of members share the 128 MB of an isolate, so each has smaller limits than a node of the single cluster. */
export const MEMBER_WAITING_BYTES = 2 << 20;
export const MEMBER_CACHE_BYTES = 256 << 10;
export const MEMBER_WAITS = 1000;
