import type { Payload } from "../../storage/entry.ts";
import { OPERATIONS_SCHEMA } from "../commands/operations.ts";
import { deletedPrefixes, operationCount } from "../commands/placed-operations.ts";
import { MAX_READ_ROWS, outlineOf, TRANSACTION_SCHEMA } from "../commands/transaction.ts";
import type { KeySpace } from "./key-space.ts";

/**
 * A prefix read counts as at least this many keys. The estimate misses large values, and the keys that unapplied entries will
 * add. Every read pays for those, whereas a deletion removes them only once.
 */
const MIN_KEYS_PER_READ = 192;

/**
 * Estimates how many keys a command will change or read (see `StoreKind.changesIn`). Each operation counts as one, plus the
 * keys that are now under its prefix. The key table is not read for that.
 */
export function commandSize(
  space: KeySpace | undefined,
  { schema, bytes }: Pick<Payload, "schema" | "bytes">,
  maxPerPrefix: number,
): number {
  if (space === undefined) return 0;
  const limit = maxPerPrefix - 1;
  try {
    if (schema === OPERATIONS_SCHEMA)
      return operationCount(bytes) + deletedKeys(space, deletedPrefixes(bytes), limit);
    if (schema !== TRANSACTION_SCHEMA) return 0;
    const { steps, deleted, read } = outlineOf(bytes);
    const minRead = read.length * Math.min(limit, MIN_KEYS_PER_READ);
    const readKeys = Math.max(minRead, keysUnder(space, read, limit, MAX_READ_ROWS));
    return steps + deletedKeys(space, deleted, limit) + readKeys;
  } catch {
    // A malformed entry changes nothing. If the storage has failed, applying the entry reports that.
    return 0;
  }
}

/** See `StoreKind.hasFewKeys`. */
export function hasFewKeys(
  { schema, bytes }: Pick<Payload, "schema" | "bytes">,
  maxOperations: number,
): boolean {
  try {
    if (schema === OPERATIONS_SCHEMA)
      return operationCount(bytes) <= maxOperations && deletedPrefixes(bytes).length === 0;
    if (schema !== TRANSACTION_SCHEMA) return true;
    const { steps, deleted, read } = outlineOf(bytes);
    return steps <= maxOperations && deleted.length + read.length === 0;
  } catch {
    return true;
  }
}

function deletedKeys(space: KeySpace, prefixes: readonly string[], limit: number): number {
  if (prefixes.length === 0 || limit === 0) return 0;
  // Such an entry deletes one key under each prefix, and leaves the rest to range tombstones.
  if (space.needsLookups(prefixes.length)) return prefixes.length;
  return keysUnder(space, prefixes, limit, space.staged.maxDeletedKeys);
}

/** Counts at most `limit` keys under each prefix, and at most `total` keys in all. */
function keysUnder(space: KeySpace, prefixes: readonly string[], limit: number, total: number): number {
  let keys = 0;
  for (const prefix of prefixes) {
    const left = Math.min(limit, total - keys);
    if (left === 0) break;
    keys += space.estimateUnder(prefix, left);
  }
  return keys;
}
