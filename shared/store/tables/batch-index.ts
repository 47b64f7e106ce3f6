import { crc32c } from "../../storage/crc32c.ts";
import { readable } from "../../storage/entry-row.ts";
import type { SqlStorage, SqlValue } from "../../storage/port.ts";
import type { EntryBody } from "../../storage/trimmed-entry.ts";
import { trimmedParts } from "../../storage/trimmed-entry.ts";
import { OPERATIONS_SCHEMA } from "../commands/operations.ts";
import { operationValues } from "../commands/placed-operations.ts";
import { decodeTransaction, TRANSACTION_SCHEMA } from "../commands/transaction.ts";
import type { KeyState } from "../keys/key-state.ts";

/** Trimming moves the values, and changes the entry's schema or length. An outdated index thus finds no row. */
const SELECT_VALUE =
  "SELECT substr(body, ?, ?) AS body FROM entries WHERE idx = ? AND schema = ? AND length(body) = ?";

/** Each value has three numbers in the index. */
const OFFSET = 0;
const START = 1;
const CHECKSUM = 2;
const FIELDS = 3;

/**
 * The position and checksum of each value in a verified log entry. With them, one value can be fetched and verified without
 * the rest of its batch. The index exists only in memory.
 */
export class BatchIndex {
  readonly entryBytes: number;
  /** The number of this batch's last fetch, among the fetches from all batches. */
  lastFetch = 0;
  /** How many fetches from this batch have followed each other closely. */
  closeFetches = 0;
  readonly #revision: number;
  readonly #schema: number;
  /** Sorted by OFFSET, which is in the original body. START is in the stored body, which may be trimmed. */
  readonly #numbers: Uint32Array;

  constructor(revision: number, body: EntryBody) {
    this.entryBytes = body.bytes.length;
    this.#revision = revision;
    this.#schema = body.schema;
    const startOf = (value: Uint8Array): number => value.byteOffset - body.bytes.byteOffset;
    const parts = trimmedParts(body) ?? valuesOf(body).map((bytes) => ({ offset: startOf(bytes), bytes }));
    this.#numbers = new Uint32Array(FIELDS * parts.length);
    parts.forEach(({ offset, bytes }, at) => {
      this.#numbers[FIELDS * at + OFFSET] = offset;
      this.#numbers[FIELDS * at + START] = startOf(bytes);
      this.#numbers[FIELDS * at + CHECKSUM] = crc32c(bytes);
    });
  }

  get byteLength(): number {
    return this.#numbers.byteLength;
  }

  /** Whether the entry is still stored as it was indexed. */
  describes({ schema, bytes }: EntryBody): boolean {
    return schema === this.#schema && bytes.length === this.entryBytes;
  }

  /** The CRC-32C of the key's value. It stays valid when the entry is trimmed. */
  checksumOf({ valueOffset }: KeyState): number | null {
    const at = this.#find(valueOffset);
    return at === null ? null : this.#numbers[at + CHECKSUM]!;
  }

  /** Fetches and verifies the key's value. Returns null if the entry was trimmed or is corrupt. Reading it whole tells which. */
  read(sql: SqlStorage, { valueOffset, valueLength }: KeyState): Uint8Array | null {
    const at = this.#find(valueOffset);
    if (at === null) return null;
    const bindings = [
      this.#numbers[at + START]! + 1,
      valueLength,
      this.#revision,
      this.#schema,
      this.entryBytes,
    ];
    const [row] = readable("entries", `idx=${this.#revision}`, () =>
      sql.exec<{ body: SqlValue }>(SELECT_VALUE, ...bindings).toArray(),
    );
    if (!(row?.body instanceof ArrayBuffer)) return null;
    const value = new Uint8Array(row.body);
    return crc32c(value) === this.#numbers[at + CHECKSUM] ? value : null;
  }

  #find(offset: number): number | null {
    for (let low = 0, high = this.#numbers.length / FIELDS - 1; low <= high;) {
      const middle = (low + high) >>> 1;
      const found = this.#numbers[FIELDS * middle + OFFSET]!;
      if (found === offset) return FIELDS * middle;
      if (found < offset) low = middle + 1;
      else high = middle - 1;
    }
    return null;
  }
}

/** Views of the values that a command puts, in their order. A text command has only one, and needs no index. */
function valuesOf({ schema, bytes }: EntryBody): Uint8Array[] {
  if (schema === OPERATIONS_SCHEMA) return operationValues(bytes);
  return schema === TRANSACTION_SCHEMA ? decodeTransaction(bytes).map(({ value }) => value) : [];
}
