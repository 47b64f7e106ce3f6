import type { LogIndex } from "../raft/types.ts";
import type { LogEntry } from "./entry.ts";
import { ENTRY_COLUMNS, entryWithBody } from "./entry-row.ts";
import type { SqlStorage } from "./port.ts";

export const SMALL_ENTRY_BYTES = 2048;
export const SMALL_ENTRIES_AT_ONCE = 64;

/**
 * Returns all bodies as one BLOB, and the other columns as JSON. An object and a buffer for each row would take several
 * times as long.
 */
const SELECT = `
  SELECT CAST(group_concat(body, '') AS BLOB) AS body,
    json_group_array(json_array(${ENTRY_COLUMNS.replace("body", "length(body)")})) AS rows
  FROM entries WHERE idx IN (${Array(SMALL_ENTRIES_AT_ONCE).fill("?")})
    AND typeof(body) = 'blob' AND length(body) <= ${SMALL_ENTRY_BYTES}`;

type PackedRow = [
  idx: number,
  term: number,
  kind: number,
  schema: number,
  time: number,
  ordinal: number,
  node: string | null,
  boot: number | null,
  sequence: number | null,
  floor: number | null,
  checksum: number,
  size: number,
];

/**
 * Reads and verifies the small entries among at most `SMALL_ENTRIES_AT_ONCE` indexes. Their bodies share one buffer. Returns
 * none if a row is corrupt. The caller reads the omitted entries with `entriesAt`, whose error names the row.
 */
export function smallEntriesAt(sql: SqlStorage, indexes: readonly LogIndex[]): LogEntry[] {
  const places = Array.from({ length: SMALL_ENTRIES_AT_ONCE }, (_, at) => indexes[at] ?? null);
  try {
    const { body, rows } = sql.exec<{ body: ArrayBuffer; rows: string }>(SELECT, ...places).one();
    let end = 0;
    return (JSON.parse(rows) as PackedRow[]).map((row) => {
      const bytes = new Uint8Array(body, end, row[11]);
      end += bytes.length;
      const columns = {
        idx: row[0],
        term: row[1],
        kind: row[2],
        schema: row[3],
        time: row[4],
        ordinal: row[5],
        origin_node: row[6],
        origin_boot: row[7],
        origin_sequence: row[8],
        origin_floor: row[9],
        checksum: row[10],
      };
      return entryWithBody(columns, bytes);
    });
  } catch {
    return [];
  }
}
