import { ByteWriter } from "../keys/bytes.ts";
import { flagsText } from "../keys/flags.ts";
import { checkKey } from "../keys/keys.ts";
import type { Expiry, OperationKind } from "./operation-rules.ts";
import {
  ATOMIC,
  checkCount,
  checkExpiry,
  checkNumbers,
  DELETE,
  DELETE_PREFIX,
  HAS_CAS,
  HAS_DURATION,
  HAS_EXPIRY_TIME,
  PUT,
  WIDE_FLAGS,
  WITH_EXPIRY,
  withPosition,
} from "./operation-rules.ts";

/** The schema number for a binary list of key-value operations. `encodeOperations` describes the layout. */
export const OPERATIONS_SCHEMA = 2;

export interface PutOperation {
  readonly type: "put";
  readonly key: string;
  readonly value: Uint8Array;
  /** An application-defined number stored with the value: 0 to 2^53-1. */
  readonly flags: number;
  /** Replaces `flags`: the decimal digits of a number up to 2^64-1. */
  readonly exactFlags?: string | undefined;
  /** The ModifyIndex that the key must have; 0 if the key must be absent; null for an unconditional put. */
  readonly cas: number | null;
  /** When the key expires, unless it is written again first. Requires cluster version 8 and a value of at most 750,000 bytes. */
  readonly expiry?: Expiry | undefined;
}

export interface DeleteOperation {
  readonly type: "delete";
  /** The key, or a prefix (which may be empty) if `recurse` is set. */
  readonly key: string;
  readonly recurse: boolean;
  /**
   * The ModifyIndex that the key must have to be deleted, or null for no condition. No existing key matches 0. As in Consul,
   * deleting an absent key succeeds with any `cas`.
   */
  readonly cas: number | null;
}

export type Operation = PutOperation | DeleteOperation;

/** The operations in one log entry, in order. Each sees the changes made by earlier ones. */
export interface Batch<Item = Operation> {
  /** If true, either all operations take effect or none does. */
  readonly atomic: boolean;
  readonly operations: readonly Item[];
}

/** A put whose value is a well-formed string, to be stored as UTF-8. */
export type TextPut = Omit<PutOperation, "value"> & { readonly value: string };

/** One writer is shared by all calls of `encodeOperations`. That is safe because the function is synchronous. */
const writer = new ByteWriter();

/**
 * Encodes a batch. Flags and kinds are single bytes, and other numbers are LEB128 varints in their shortest form.
 *
 *     batch     = flags, count, operation …
 *     flags     = bit 0: atomic, bit 5: some put expires, bit 6: the flags of all puts are decimal digits after their length
 *     operation = kind, key, [cas if kind has bit 4], put: flags, value, [milliseconds if kind has bit 6 or 7]
 *     kind      = 1 put | 2 delete, bit 4: has cas, bit 5: recurse (delete only), bit 6: duration or bit 7: expiry time (put only)
 *     key, value = length in bytes, bytes
 *
 * Throws RaftLiteError `bad-operation` 400, `bad-key` 400, `bad-expiry` 400, `key-too-large` 413 or `value-too-large` 413.
 * `details.operation` is the position of the invalid operation.
 */
export function encodeOperations(batch: Batch<Operation | TextPut>): Uint8Array {
  const { atomic, operations } = batch;
  checkCount(operations.length);
  try {
    let flags = atomic ? ATOMIC : 0;
    for (const one of operations) {
      if (one.type !== "put") continue;
      if (one.exactFlags !== undefined) flags |= WIDE_FLAGS;
      if (one.expiry !== undefined) flags |= WITH_EXPIRY;
    }
    const isWide = (flags & WIDE_FLAGS) !== 0;
    writer.byte(flags);
    writer.varint(operations.length);
    for (let position = 0; position < operations.length; position++) {
      writeOperation(operations[position]!, position, isWide);
    }
    return writer.finish();
  } finally {
    writer.clear();
  }
}

function writeOperation(operation: Operation | TextPut, position: number, isWide: boolean): void {
  const { type, key, cas } = operation;
  const kind = kindOf(operation);
  const recurse = kind === DELETE_PREFIX;
  checkNumbers(cas, type === "put" ? operation.flags : 0, recurse, position);
  try {
    checkKey(key, recurse);
  } catch (error) {
    throw withPosition(error, position);
  }
  const expiry = type === "put" ? operation.expiry : undefined;
  const expiryBit = expiry === undefined ? 0 : checkedExpiryBit(expiry, operation as PutOperation, position);
  writer.byte(kind | (cas === null ? 0 : HAS_CAS) | expiryBit);
  writer.sizedText(key);
  if (cas !== null) writer.varint(cas);
  if (type === "delete") return;
  if (isWide) writer.sizedText(flagsText(operation));
  else writer.varint(operation.flags);
  if (typeof operation.value === "string") writer.sizedText(operation.value);
  else writer.sized(operation.value);
  if (expiry !== undefined) writer.varint("inMs" in expiry ? Math.ceil(expiry.inMs) : expiry.atMs);
}

function checkedExpiryBit(expiry: Expiry, { value }: PutOperation | TextPut, position: number): number {
  checkExpiry(expiry, (typeof value === "string" ? new TextEncoder().encode(value) : value).length, position);
  return "inMs" in expiry ? HAS_DURATION : HAS_EXPIRY_TIME;
}

function kindOf(operation: Operation | TextPut): OperationKind {
  switch (operation.type) {
    case "put":
      return PUT;
    case "delete":
      return operation.recurse ? DELETE_PREFIX : DELETE;
    default:
      // Reachable only from untyped JavaScript.
      operation satisfies never;
      return DELETE;
  }
}
