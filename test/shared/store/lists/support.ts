import type { SqlStorage, SqlValue } from "../../../../shared/storage/port.ts";

/** Returns `count` distinct names in pseudo-random order. */
export function hashedIds(count: number): string[] {
  return Array.from({ length: count }, (_, at) =>
    (Math.imul(at, 2654435761) >>> 0).toString(16).padStart(8, "0"),
  );
}

export function batchesOf<Item>(items: readonly Item[], size: number): Item[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, at) =>
    items.slice(at * size, (at + 1) * size),
  );
}

export interface ReadCounts {
  /** The bytes read from the bodies of entries. */
  bytes: number;
  /** Rows of the key table that were returned. */
  keyRows: number;
  statements: number;
}

/** Counts what is read through `sql` from now on. */
export function countReads(sql: SqlStorage): ReadCounts {
  const counts = { bytes: 0, keyRows: 0, statements: 0 };
  const exec = sql.exec.bind(sql);
  sql.exec = ((query, ...bindings) => {
    const cursor = exec<Record<string, SqlValue>>(query, ...bindings);
    counts.statements++;
    for (const { body, keyLength } of cursor) {
      if (body instanceof ArrayBuffer) counts.bytes += body.byteLength;
      if (typeof keyLength === "string") counts.keyRows += (JSON.parse(keyLength) as unknown[]).length;
    }
    return cursor;
  }) as SqlStorage["exec"];
  return counts;
}
