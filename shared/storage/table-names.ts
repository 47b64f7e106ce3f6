/** The name prefix of the node's temporary tables and indexes (docs/guides/state-machines.md). */
export const SCRATCH_PREFIX = "raft_scratch_";

const NODE_TABLES = new Set([
  ...["meta", "hard_state", "entries", "sessions", "sessions_sum", "host_alarm"],
  ...["raft_peers", "raft_runs", "raft_state", "raft_state_chunks", "raft_sql_state"],
]);
const STORE_TABLES = new Set(["keys", "keys_written", "change_segments", "prefix_deletions", "key_locks"]);
/** Matches the names of the internal tables of SQLite and of the Durable Objects runtime. */
const PLATFORM_TABLE = /^(sqlite_|__?cf_|__miniflare_)/i;

/** Whether a table of the node or of the key-value store has this name. */
export function isBuiltIn(name: string): boolean {
  return NODE_TABLES.has(name) || STORE_TABLES.has(name);
}

/** Whether this table name is reserved, so that a state machine cannot use it. */
export function isReserved(name: string): boolean {
  const folded = foldCase(name);
  return NODE_TABLES.has(folded) || folded.startsWith(SCRATCH_PREFIX) || PLATFORM_TABLE.test(name);
}

/** Lower-cases ASCII letters only, which is how SQLite compares names. */
export function foldCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}

export function quoteName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function isNamedBy(tables: StateTables, name: string): boolean {
  if (isReserved(name)) return false;
  return typeof tables === "function" ? tables(name) : tables.some((one) => foldCase(one) === foldCase(name));
}

/** A list of table names, or a predicate on table names. */
export type StateTables = readonly string[] | ((name: string) => boolean);
