import type { KeyRange } from "../../replica/requests.ts";
import type { CommandBytes } from "../../storage/entry.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { formatOf } from "./formats.ts";
import { OPERATIONS_SCHEMA } from "./operations.ts";
import { guardedKeys } from "./placed-operations.ts";
import { parseCommand } from "./text-commands.ts";
import type { TransactionStep } from "./transaction.ts";
import { decodeTransaction, isOfPrefix, MAX_READ_ROWS, TRANSACTION_SCHEMA } from "./transaction.ts";
import { unlessMalformed } from "./unless-malformed.ts";

const decoder = new TextDecoder();
/** A transaction that finds more keys under a prefix is refused, so the others do not matter. */
const READABLE = { size: MAX_READ_ROWS, after: null, isReverse: false };

/** Returns the keys that a command reads, or on which it has a condition. Never throws. */
export function observedKeys(
  { schema, bytes }: CommandBytes,
  unapplied: () => Iterable<CommandBytes>,
): readonly KeyRange[] {
  return unlessMalformed<KeyRange>(() => {
    if (schema === OPERATIONS_SCHEMA) return guardedKeys(bytes).map((key) => ({ key, isPrefix: false }));
    if (schema === TRANSACTION_SCHEMA)
      return observedBySteps(decodeTransaction(bytes)).map((range) => ({
        ...range,
        mayShrink: () => [...unapplied()].some((one) => mayChangeUnder(range.key, one)),
      }));
    if (schema !== TEXT_SCHEMA) return [];
    const { verb, key } = parseCommand(decoder.decode(bytes));
    return verb === "SET" ? [] : [{ key, isPrefix: false }];
  });
}

function mayChangeUnder(prefix: string, { schema, bytes }: CommandBytes): boolean {
  const touched = unlessMalformed(() => formatOf(schema)?.touchedKeys(bytes) ?? []);
  return touched.some(({ key, isPrefix }) => key.startsWith(prefix) || (isPrefix && prefix.startsWith(key)));
}

export function observedBySteps(steps: readonly TransactionStep[]): KeyRange[] {
  return steps
    .filter(({ verb }) => verb !== "set" && verb !== "delete" && verb !== "delete-tree")
    .map((step) => ({ key: step.key, isPrefix: isOfPrefix(step), page: READABLE }));
}
