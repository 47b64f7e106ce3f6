import { messageOf, RaftLiteError } from "../errors.ts";
import { fieldsOf } from "../util/json.ts";

/**
 * SQLite's primary result codes that a statement or its data causes (sqlite.org/rescode.html). Every other code is about the
 * circumstances, such as memory, locks or the disk.
 */
const DATA_CODES = { ERROR: 1, CORRUPT: 11, TOOBIG: 18, CONSTRAINT: 19, MISMATCH: 20, RANGE: 25, NOTADB: 26 };

/** Whether SQLite's result code blames the data, or null if the error has no such code. */
function codeBlamesData(error: unknown): boolean | null {
  const { errcode, code, message } = fieldsOf(error);
  if (typeof errcode === "number") return Object.values(DATA_CODES).includes(errcode & 0xff);
  // A Durable Object names the code in the message. Other SQLite libraries name it in `code`.
  const name = /\bSQLITE_([A-Z]+)/.exec(`${code} ${message}`)?.[1];
  return name === undefined ? null : name in DATA_CODES;
}

/** Whether SQLite failed for a reason that may pass, such as `SQLITE_NOMEM`. */
export function isTransientSqlError(error: unknown): boolean {
  return codeBlamesData(error) === false;
}

/**
 * Whether the error of a read that always succeeds on intact data proves damage. An unknown error does not: a platform has
 * failures of its own, and the advice for damage is to give up the data.
 */
export function provesDamage(error: unknown): boolean {
  const text = String(error);
  // Decoding a corrupt value throws one of these types, and so does a lack of memory.
  const isOfValue = /^(Type|Range|Syntax)Error/.test(text) && !/alloc|memory|call stack/i.test(text);
  return codeBlamesData(error) ?? (isOfValue || /no such (table|column)|malformed|exactly one/.test(text));
}

/** Creates the error for a storage failure that says nothing about the data. */
export function storageUnavailable(cause: unknown): RaftLiteError {
  const message = `Storage is temporarily unavailable (${messageOf(cause)}). Keep the data: the node will resume from it when it restarts.`;
  return new RaftLiteError("storage-unavailable", message, { status: 503, cause });
}
