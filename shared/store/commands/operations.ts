import { ByteWriter } from "../keys/bytes.ts";
import { flagsText } from "../keys/flags.ts";
import { checkKey } from "../keys/keys.ts";
import type { OperationKind } from "./operation-rules.ts";
import {
  ATOMIC,
  checkCount,
  checkNumbers,
  DELETE,
  DELETE_PREFIX,
  HAS_CAS,
  PUT,
  WIDE_FLAGS,
  withPosition,
} from "./operation-rules.ts";

/** Schema number of a binary list of key-value operations. `encodeOperations` describes the layout. */
export const OPERATIONS_SCHEMA = 2;

export interface PutOperation {
  readonly type: "put";
  readonly key: string;
  readonly value: Uint8Array;
  /** A number of the client's choice that is stored with the value: 0 to 2^53-1. */
  readonly flags: number;
  /** Replaces `flags`: the decimal digits of a number up to 2^64-1. */
  readonly exactFlags?: string | undefined;
  /** The ModifyIndex that the key must have; 0 if the key must be absent; null for an unconditional put. */
  readonly cas: number | null;
}

export interface DeleteOperation {
  readonly type: "delete";
  /** With `recurse`: a prefix, which may be empty. */
  readonly key: string;
  readonly recurse: boolean;
  /**
   * The ModifyIndex that the key must have to be deleted, or null for no condition. No existing key matches 0. As in Consul,
   * deleting an absent key succeeds with any `cas`.
   */
  readonly cas: number | null;
}

export type Operation = PutOperation | DeleteOperation;

/** The operations of one entry, in their order. Each sees the changes of those before it. */
export interface Batch<Item = Operation> {
  /** If one operation is refused, none takes effect. */
  readonly atomic: boolean;
  readonly operations: readonly Item[];
}

/** A put whose value is a well-formed string, to be stored as UTF-8. */
export type TextPut = Omit<PutOperation, "value"> & { readonly value: string };

/** One writer is shared by all calls of `encodeOperations`. That is safe because the function is synchronous. */
const writer = new ByteWriter();

/**
 * The bytes of a batch: flags and kinds are single bytes, other numbers LEB128 varints in their shortest form.
 *
 *     batch     = flags (bit 0: atomic; bit 6: the flags of all puts are decimal digits after their length; others 0), count, operation …
 *     operation = kind, key, [cas if kind has bit 4], put: flags, value
 *     kind      = 1 put | 2 delete, bit 4: has cas, bit 5: recurse (delete only)
 *     key, value = length in bytes, bytes
 *
 * Throws RaftLiteError `bad-operation` 400, `bad-key` 400 or `key-too-large` 413. `details.operation` is the position of
 * the bad operation.
 */
export function encodeOperations(batch: Batch<Operation | TextPut>): Uint8Array {
  const { atomic, operations } = batch;
  checkCount(operations.length);
  try {
    const isWide = operations.some((one) => one.type === "put" && one.exactFlags !== undefined);
    writer.byte((atomic ? ATOMIC : 0) | (isWide ? WIDE_FLAGS : 0));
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
  writer.byte(cas === null ? kind : kind | HAS_CAS);
  writer.sizedText(key);
  if (cas !== null) writer.varint(cas);
  if (type === "delete") return;
  if (isWide) writer.sizedText(flagsText(operation));
  else writer.varint(operation.flags);
  if (typeof operation.value === "string") writer.sizedText(operation.value);
  else writer.sized(operation.value);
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
