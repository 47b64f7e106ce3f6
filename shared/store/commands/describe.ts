import { RaftLiteError } from "../../errors.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import type { TransactionStep } from "../locks/transaction.ts";
import { decodeTransaction, isPut, TRANSACTION_SCHEMA } from "../locks/transaction.ts";
import type { Operation } from "./operations.ts";
import { OPERATIONS_SCHEMA } from "./operations.ts";
import { decodeOperations } from "./placed-operations.ts";

const decoder = new TextDecoder();

/** An entry in one line, for /status and log lines. The line may contain control characters. Never throws. */
export function describeCommand(schema: number, bytes: Uint8Array): string {
  if (schema === TEXT_SCHEMA) return decoder.decode(bytes);
  try {
    if (schema === TRANSACTION_SCHEMA) return describeSteps(decodeTransaction(bytes));
    if (schema !== OPERATIONS_SCHEMA) return `SCHEMA ${schema} (${bytes.length} bytes)`;
    const { operations } = decodeOperations(bytes);
    return operations.length === 1 ? describe(operations[0]!) : `BATCH ${operations.length} operations`;
  } catch (error) {
    if (error instanceof RaftLiteError) return `MALFORMED (${bytes.length} bytes)`;
    throw error;
  }
}

function describeSteps(steps: readonly TransactionStep[]): string {
  const [first] = steps;
  if (first === undefined || steps.length > 1) return `TXN ${steps.length} operations`;
  return isPut(first) ? `PUT ${first.key} (${first.value.length} bytes)` : `TXN ${first.verb} ${first.key}`;
}

function describe(operation: Operation): string {
  if (operation.type === "put") return `PUT ${operation.key} (${operation.value.length} bytes)`;
  return operation.recurse ? `DELETE ${operation.key} (recurse)` : `DELETE ${operation.key}`;
}
