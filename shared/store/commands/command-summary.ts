import { RaftLiteError } from "../../errors.ts";
import { isQueueKey, LOCK_KEYS, QUEUE_KEYS, RECEIPT_KEYS } from "../../protocol/own-keys.ts";
import { plural } from "../../text/plural.ts";
import { OPERATIONS_SCHEMA } from "./operations.ts";
import { peekOperations } from "./placed-operations.ts";
import { parseCommand } from "./text-commands.ts";
import type { TransactionStep, Verb } from "./transaction.ts";
import { decodeTransaction, isRead, TRANSACTION_SCHEMA } from "./transaction.ts";

/**
 * Describes a batch or a transaction for the web UI and the node's log, by its lock or its first key. /status keeps
 * its released text, which only counts the operations. Returns null if the text of /status says enough.
 */
export function commandSummary(schema: number, bytes: Uint8Array): string | null {
  try {
    if (schema === TRANSACTION_SCHEMA) return transactionSummary(decodeTransaction(bytes));
    if (schema !== OPERATIONS_SCHEMA) return null;
    const { count, first } = peekOperations(bytes);
    return count > 1 ? `BATCH ${first.key} (${count} operations)` : null;
  } catch (error) {
    if (error instanceof RaftLiteError) return null;
    throw error;
  }
}

/** Describes a text command by its verb and key, and the size of its new value. Returns null if it is malformed. */
export function textWithoutValues(bytes: Uint8Array): string | null {
  try {
    const command = parseCommand(new TextDecoder().decode(bytes));
    const size = "value" in command ? ` (${plural(command.value.length, "byte")})` : "";
    return `${command.verb} ${command.key}${size}`;
  } catch (error) {
    if (error instanceof RaftLiteError) return null;
    throw error;
  }
}

function transactionSummary(steps: readonly TransactionStep[]): string | null {
  const [first, last] = [steps[0], steps.at(-1)];
  if (first === undefined || last === undefined) return null;
  const writes = steps.filter((step) => !isRead(step) && !step.key.startsWith(RECEIPT_KEYS));
  const own = writes.find(({ key }) => key.startsWith(LOCK_KEYS))?.key;
  if (own !== undefined) {
    const guard = isQueueKey(own) ? own.slice(0, own.lastIndexOf(QUEUE_KEYS)) : own;
    return `${lockAction(steps, guard)} ${guard.slice(LOCK_KEYS.length)}`;
  }
  if (steps.length === 1)
    return /^(un)?lock$/.test(first.verb) ? `${first.verb.toUpperCase()} ${first.key}` : null;
  // `Client.register` checks one key, and then locks it.
  const isRegistration = isRead(first) && last.verb === "lock" && steps.every(({ key }) => key === last.key);
  if (isRegistration && writes.length > 0) return `REGISTER ${last.key}`;
  return `TXN ${(writes[0] ?? first).key} (${steps.length} operations)`;
}

/** Names the step of `Client.lock` (client/lock/keys.ts) that a transaction attempts. The log does not hold its result. */
function lockAction(steps: readonly TransactionStep[], guard: string): string {
  const ofGuard = (verb: Verb) => steps.some((step) => step.verb === verb && step.key === guard);
  const ofQueue = (verb: Verb) => steps.some((step) => step.verb === verb && isQueueKey(step.key));
  if (ofGuard("check-not-exists")) return "PROBE";
  if (ofGuard("lock")) return ofGuard("delete") ? "HAND OVER" : "LOCK";
  if (ofQueue("lock")) return "WAIT";
  if (ofGuard("delete")) return "UNLOCK";
  if (ofQueue("delete")) return "DEQUEUE";
  return ofQueue("cas") ? "WAKE" : "TXN";
}
