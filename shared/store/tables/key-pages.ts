import { readable } from "../../storage/entry-row.ts";
import type { SqlStorage } from "../../storage/port.ts";
import { keyAfter } from "../keys/keys.ts";
import { quote } from "../keys/quote.ts";
import type { KeyRow } from "./key-row.ts";
import { keyOf } from "./key-row.ts";

const COLUMNS = {
  keyLength: "length(key)",
  revision: "revision",
  valueOffset: "value_offset",
  valueLength: "value_length",
  createRevision: "create_revision",
  version: "version",
  flags: "flags",
  extra: "extra",
  checksum: "checksum",
} as const;

/**
 * SQL that returns all keys as one BLOB and each other column as a JSON array. Creating a JavaScript object for each row
 * would take three times as long.
 */
const ALL_COLUMNS = `
  CAST(group_concat(key, '') AS BLOB) AS keys,
  ${Object.entries(COLUMNS).map(([name, column]) => `json_group_array(${column}) AS ${name}`)}`;
const READ = `
  SELECT ${ALL_COLUMNS}
  FROM (SELECT * FROM keys WHERE key >= ? AND key < ? AND (version > 0 OR revision > ?) ORDER BY key LIMIT ?)`;

/** The most key ranges in one query. Each range needs two bindings, and the storage port allows 100. */
export const RANGES_AT_ONCE = 50;
/**
 * Queries for the first live row in each of several ranges, indexed by the number of ranges. One combined query is three
 * times as fast as separate ones.
 */
const READ_FIRST = Array.from(
  { length: RANGES_AT_ONCE + 1 },
  (_, ranges) => `
    SELECT json_group_array(position) AS positions, ${ALL_COLUMNS} FROM (
      WITH ranges (position, first, after) AS (VALUES ${Array.from({ length: ranges }, (_, at) => `(${at},?,?)`)})
      SELECT * FROM ranges CROSS JOIN keys ON key = (
        SELECT key FROM keys WHERE key >= first AND key < after AND version > 0 ORDER BY key LIMIT 1))`,
);

type PackedKeyPage = { keys: ArrayBuffer | null } & Record<keyof typeof COLUMNS, string>;

/**
 * Special values of `deletionsSince`, the revision after which tombstones are included in a read. ALL includes every
 * tombstone, and NONE includes none.
 */
export const ALL = -1;
export const NONE = Number.MAX_SAFE_INTEGER;
export const NO_LIMIT = -1;

/** The maximum number of rows in a page. Reading them takes half a millisecond. */
const PAGE_ROWS = 512;

/** Reads the rows in [`first`, `end`) in key order, page by page. The caller must verify them. */
export function* readPages(
  sql: SqlStorage,
  first: Uint8Array,
  end: Uint8Array,
  deletionsSince: number,
): Generator<KeyRow[], void> {
  let from = first;
  for (;;) {
    const rows = readRows(sql, from, end, deletionsSince, PAGE_ROWS);
    yield rows;
    if (rows.length < PAGE_ROWS) return;
    from = keyAfter(keyOf(rows.at(-1)!));
  }
}

/** Reads the first `limit` rows in [`from`, `end`). The caller must verify them. */
export function readRows(
  sql: SqlStorage,
  from: Uint8Array,
  end: Uint8Array,
  deletionsSince: number,
  limit: number,
): KeyRow[] {
  return rowsOf(
    readable("keys", `rows from key=${quote(new TextDecoder().decode(from))} on`, () =>
      sql.exec<PackedKeyPage>(READ, from, end, deletionsSince, limit).one(),
    ),
  );
}

/**
 * Reads the first live row in each range. `ranges` holds up to RANGES_AT_ONCE pairs of start key and exclusive end key.
 * Returns the rows by the position of their range. The caller must verify them.
 */
export function readFirstRows(sql: SqlStorage, ranges: readonly Uint8Array[]): Map<number, KeyRow> {
  const page = readable("keys", "some row", () =>
    sql.exec<PackedKeyPage & { positions: string }>(READ_FIRST[ranges.length / 2]!, ...ranges).one(),
  );
  const positions = JSON.parse(page.positions) as number[];
  return new Map(rowsOf(page).map((row, at) => [positions[at]!, row]));
}

function rowsOf(page: PackedKeyPage): KeyRow[] {
  const keys = new Uint8Array(page.keys ?? new ArrayBuffer(0));
  const column = (name: keyof typeof COLUMNS) => JSON.parse(page[name]) as number[];
  const revisions = column("revision");
  const valueOffsets = column("valueOffset");
  const valueLengths = column("valueLength");
  const createRevisions = column("createRevision");
  const versions = column("version");
  const flags = column("flags");
  const extras = JSON.parse(page.extra) as (string | null)[];
  const checksums = column("checksum");
  let keyOffset = 0;
  return column("keyLength").map((keyLength, at) => {
    const row = {
      keys,
      keyOffset,
      keyLength,
      revision: revisions[at]!,
      valueOffset: valueOffsets[at]!,
      valueLength: valueLengths[at]!,
      createRevision: createRevisions[at]!,
      version: versions[at]!,
      flags: flags[at]!,
      extra: extras[at] ?? null,
      checksum: checksums[at]!,
    };
    keyOffset += keyLength;
    return row;
  });
}
