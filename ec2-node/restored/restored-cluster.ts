import { nodesOf } from "../../shared/raft/configuration.ts";
import type { Member } from "../../shared/raft/types.ts";
import type { EntryRow } from "../../shared/storage/entry-row.ts";
import { CONFIGURATION_KIND, ENTRY_COLUMNS, entryOf, readable } from "../../shared/storage/entry-row.ts";
import { readMeta } from "../../shared/storage/meta.ts";
import type { SqlStorage } from "../../shared/storage/port.ts";
import { existingTables } from "../../shared/storage/schema.ts";

export type NamedAddress = Pick<Member, "id" | "address">;

/** The nodes that are recorded in a data directory that was restored from a backup. */
export interface RestoredCluster {
  /** The nodes that have ever joined, also those that were removed since. */
  readonly joined: readonly NamedAddress[];
  /** The nodes of the cluster that the backup was made of. Release 0.2 did not keep them. */
  readonly former: readonly NamedAddress[];
}

const BOOTSTRAP_ENTRY = "SELECT idx FROM entries WHERE idx = 1 AND kind = ?";
const CONFIGURATIONS = `SELECT ${ENTRY_COLUMNS} FROM entries WHERE kind = ? ORDER BY idx`;

/**
 * Reads the nodes of a restored cluster. Returns null if `restore` did not fill this storage for node `id`. Writes nothing.
 * Throws `storage-damaged` and `storage-too-new`.
 */
export function readRestoredCluster(sql: SqlStorage, id: string): RestoredCluster | null {
  if (!existingTables(sql).has("meta")) return null;
  const meta = readMeta(sql);
  if (meta.id !== id || meta.logStart === null) return null;
  const select = (query: string) =>
    readable("entries", "configurations", () => sql.exec<EntryRow>(query, CONFIGURATION_KIND).toArray());
  // A configuration entry at index 1 means that the cluster was bootstrapped normally and not restored. Compaction never
  // removes configuration entries, so this test also works on an old log.
  if (select(BOOTSTRAP_ENTRY).length > 0) return null;
  const nodes = select(CONFIGURATIONS).flatMap((row) => nodesOf(entryOf(row).configuration!));
  if (nodes[0]?.storeId !== meta.storeId) return null;
  const others = new Map(nodes.filter((node) => node.id !== id).map((node) => [node.id, node]));
  return { joined: [...others.values()], former: JSON.parse(meta.formerNodes ?? "[]") as NamedAddress[] };
}
