/** The defaults and limits of groups, each with its reason. */

export const GROUPS_BINDING = "RAFT_GROUPS";
export const GROUPS_PATH = "/g";

/**
 * The idle time after which a group quiesces. It is short, because time awake is billed, most groups get one request at a
 * time, and waking needs no election.
 */
export const GROUP_QUIESCE_AFTER_MS = 150;

/**
 * How long the routing Worker keeps trying a group's members, unless the request has `?timeout`. The time is enough for
 * several elections.
 */
export const GROUP_TIMEOUT_MS = 10_000;

/** The timeout of an export or import. It leaves an import time for a second and third leader. */
export const COPY_TIMEOUT_MS = 45_000;

/** How long one leader gets for an import. Replicating 8 MB between regions takes a few seconds. */
export const IMPORT_ATTEMPT_MS = 15_000;

/** A leader that has failed this often during one import gets no further copy, because the import may be what resets it. */
export const MAX_IMPORT_FAILURES = 3;

/** How long one member gets for an export before a second one builds it too. */
export const EXPORT_SILENCE_MS = 5000;

/**
 * How long a stale read waits for a newly initialized member to receive the group's data. It is less than `SILENCE_MS`, so
 * that the member responds before the routing Worker fails over to the next member.
 */
export const CATCH_UP_MS = 1500;

/** The maximum length of a watched read's name and argument, so that a socket's attachment fits into its 2,048 bytes. */
export const MAX_WATCH_LENGTH = 1900;

/**
 * Memory limits of a group's member. They are smaller than in a standalone cluster, because thousands of members share the
 * 128 MB of an isolate.
 */
export const MEMBER_WAITING_BYTES = 2 << 20;
export const MEMBER_CACHE_BYTES = 256 << 10;
export const MEMBER_WAITS = 1000;

/** A member compacts its log sooner than a standalone node, because it starts, and so reads that log, for most requests. */
export const MEMBER_COMPACTION_ENTRIES = 250;

/** How long a watch socket delivers results after `authorize` was called: a minute, less a margin for clock skew. */
export const AUTHORIZED_MS = 55_000;

/** The default of `backups.everyMs`. */
export const BACKUP_EVERY_MS = 3_600_000;

/** A backup's alarm is set this much before its deadline, to leave time for a late alarm, an election and the upload. */
export const BACKUP_LEAD_MS = 60_000;

/** The bounds of the pause after a failed backup. With one timeout and an election, the longest stays within five minutes. */
export const FIRST_BACKUP_RETRY_MS = 10_000;
export const MAX_BACKUP_RETRY_MS = 180_000;

/** A member ignores a backup time that is further in the future than this, because a wrong clock would suspend its backups. */
export const MAX_BACKUP_SKEW_MS = 60_000;

/** The pauses before an R2 call is repeated. R2 accepts one write per second to a key. */
export const R2_PAUSES_MS = [1000, 2000, 4000] as const;

/** An R2 call that takes longer counts as failed. */
export const R2_TIMEOUT_MS = 60_000;

/** How long a restore may hold a group's commands: 5 s, less the time in which a node resends a held command. */
export const RESTORE_HOLD_MS = 4800;

/** How often a restore saves an undo copy before it gives up, and the pause that lets held commands through in between. */
export const RESTORE_ATTEMPTS = 3;
export const RESTORE_PAUSE_MS = 1000;
