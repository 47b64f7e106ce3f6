import type { SqlStorage } from "../../shared/storage/port.ts";
import { tableNames } from "../../shared/storage/table-schema.ts";

/** The tables in which some row holds `text`. */
export function tablesHolding(sql: SqlStorage, text: string): string[] {
  return tableNames(sql).filter((name) =>
    sql
      .exec(`SELECT * FROM "${name}"`)
      .toArray()
      .flatMap((row) => Object.values(row))
      .some((value) => holds(value instanceof ArrayBuffer ? new Uint8Array(value) : String(value), text)),
  );
}

/**
 * Whether `content` contains `text`, either literally or at the start of a base64 value. Stored command results use base64.
 * @internal for tests
 */
export function holds(content: Uint8Array | string, text: string): boolean {
  const bytes = Buffer.from(content);
  const base64 = btoa(text.slice(0, text.length - (text.length % 3)));
  return bytes.includes(text) || bytes.includes(base64);
}
