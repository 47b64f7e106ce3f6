import type { SqlBinding } from "../../storage/port.ts";
import { isBuiltIn } from "../../storage/table-names.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import { badMessage } from "./fields.ts";
import { PackedReader, PackedWriter } from "./packed.ts";

// The kinds of values.
const NULL = 0;
const NUMBER = 1;
const TEXT = 2;
const BYTES = 3;

export function writeRows(writer: PackedWriter, { table, columns, rows }: TableRows): void {
  writer.text(table);
  writer.length(columns.length);
  for (const column of columns) writer.text(column);
  writer.length(rows.length);
  for (const row of rows) for (const value of row) writeValue(writer, value);
}

function writeValue(writer: PackedWriter, value: SqlBinding): void {
  if (value === null) {
    writer.byte(NULL);
  } else if (typeof value === "number") {
    writer.byte(NUMBER);
    writer.number(value);
  } else if (typeof value === "string") {
    writer.byte(TEXT);
    writer.text(value);
  } else {
    writer.byte(BYTES);
    writer.sized(bytesOf(value));
  }
}

/** Reads the rows that `writeRows` wrote. For `isTagged`, see `TableRows`. Throws `bad-message`. */
export function readRows(reader: PackedReader, isTagged: boolean): TableRows {
  const table = reader.text();
  const columns = reader.list(() => reader.text());
  // Reject a table without columns. Its rows would take no input bytes, so a forged row count could exhaust the memory.
  if (columns.length === 0) throw badMessage("it has a table without columns");
  // Validate numbers strictly for the built-in tables of the node and the store, which hold only non-negative integers. A
  // user's tables may hold any number.
  const hasCounts = !isTagged && isBuiltIn(table);
  const rows = reader.list(() => columns.map(() => readValue(reader, hasCounts)));
  return { table, columns, rows, ...(isTagged && { isTagged }) };
}

function readValue(reader: PackedReader, hasCounts: boolean): SqlBinding {
  const kind = reader.byte();
  if (kind === NULL) return null;
  if (kind === NUMBER) return hasCounts ? reader.count() : reader.number();
  if (kind === TEXT) return reader.text();
  if (kind !== BYTES) throw badMessage("it has a value of an unknown kind");
  return reader.sized();
}

function bytesOf(value: ArrayBuffer | ArrayBufferView): Uint8Array {
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

/** Encodes rows as a self-contained byte array. */
export function encodeRows(rows: TableRows): Uint8Array {
  const writer = new PackedWriter(64 << 10);
  writer.byte(rows.isTagged ? 1 : 0);
  writeRows(writer, rows);
  return writer.finish();
}

export function decodeRows(bytes: Uint8Array): TableRows {
  const reader = new PackedReader(bytes);
  return readRows(reader, reader.byte() === 1);
}
