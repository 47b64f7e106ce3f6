import { RaftLiteError } from "../errors.ts";
import { KNOWN_CLUSTER_VERSION } from "../raft/cluster-version.ts";
import type { SqlStorage } from "./port.ts";

/** The schema version of new storage. It covers the tables below and those of the key-value store. */
export const SCHEMA_VERSION = 2;

/**
 * Returns the schema version to store once the log has reached a cluster version (cluster-version.ts). The stored version never
 * decreases, so a release without that cluster version finds it too new, and rejects the storage instead of misreading it.
 * The version rises only with the cluster version, so a table change that would break older releases needs a new cluster
 * version.
 */
export function schemaVersionOf(clusterVersion: number): number {
  return clusterVersion + 1;
}

const NEWEST_KNOWN = schemaVersionOf(KNOWN_CLUSTER_VERSION);

/**
 * The tables of one node. Every row has a CRC-32C of its other columns (entry-row.ts). SQLite's pages have none, so a flipped
 * bit in a term or a vote would go unnoticed.
 * - `entries.body` is the payload and nothing else: a state machine's tables refer to `idx` and read `substr(body, …)`.
 * - `hard_state` is the persistent state of the paper's Figure 2, without the log.
 */
const TABLES = [
  "CREATE TABLE meta (key TEXT PRIMARY KEY, value NOT NULL, checksum INTEGER NOT NULL) WITHOUT ROWID",
  `CREATE TABLE hard_state (
    id INTEGER PRIMARY KEY CHECK (id = 1), term INTEGER NOT NULL, voted_for TEXT, checksum INTEGER NOT NULL)`,
  `CREATE TABLE entries (
    idx INTEGER PRIMARY KEY, term INTEGER NOT NULL, kind INTEGER NOT NULL, schema INTEGER NOT NULL,
    time INTEGER NOT NULL, ordinal INTEGER NOT NULL,
    origin_node TEXT, origin_boot INTEGER, origin_sequence INTEGER, origin_floor INTEGER,
    checksum INTEGER NOT NULL, body BLOB NOT NULL)`,
];

/** Release 0.13 creates this table in a blank member of a group when that proposes a first index. It counts as no table. */
const PLACEHOLDER = "CREATE TABLE hard_state (reserved INTEGER)";

/** Creates the tables, in the caller's transaction. There must be no `existingTables`. */
export function createTables(sql: SqlStorage): void {
  sql.exec("DROP TABLE IF EXISTS hard_state");
  for (const table of TABLES) sql.exec(table);
}

/** Which of `meta`, `hard_state` and `entries` exist. */
export function existingTables(sql: SqlStorage): Set<string> {
  const rows = sql.exec<{ name: string }>(
    "SELECT name FROM sqlite_master WHERE type = 'table' AND name IN ('meta', 'hard_state', 'entries') AND sql != ?",
    PLACEHOLDER,
  );
  return new Set(rows.toArray().map((row) => row.name));
}

/**
 * Throws `storage-too-new` if a newer release wrote this data, because this release would ignore what the newer one added
 * and break what it relies on. Throws `storage-too-old` for data from before the first release.
 */
export function checkVersion(version: number): void {
  if (version < SCHEMA_VERSION) {
    const message = `This data was written before the first release (schema ${version}), and cannot be read.`;
    throw new RaftLiteError("storage-too-old", message, { details: { version } });
  }
  if (version <= NEWEST_KNOWN) return;
  throw new RaftLiteError(
    "storage-too-new",
    `This data was written by a newer Raft Lite (schema ${version}; this release supports up to ${NEWEST_KNOWN}). ` +
      "Nothing was changed. Run the newer version.",
    { details: { version, known: NEWEST_KNOWN } },
  );
}
