import { rowChecksum } from "../../shared/storage/entry-row.ts";
import type { SqlStorage } from "../../shared/storage/port.ts";

const READ = `
  SELECT key, value, checksum, (SELECT max(idx) FROM entries) AS last FROM meta WHERE key IN ('applied', 'committed')`;

type IndexRow = { key: string; value: number; checksum: number; last: number | null };

/**
 * Returns a member's applied index from a few rows, without opening its node. Returns null if the node must be opened: the
 * log goes beyond that index, or the rows are missing or corrupt.
 */
export function storedIndex(sql: SqlStorage): number | null {
  let rows: IndexRow[];
  try {
    rows = sql.exec<IndexRow>(READ).toArray();
  } catch {
    // The query fails if the member has no tables yet.
    return null;
  }
  if (rows.some(({ key, value, checksum }) => rowChecksum(key, value) !== checksum)) return null;
  const index = Math.max(...rows.map(({ value }) => value));
  return rows.length > 0 && (rows[0]!.last ?? 0) <= index ? index : null;
}
