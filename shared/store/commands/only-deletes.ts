import { RaftLiteError } from "../../errors.ts";
import { TEXT_SCHEMA, SESSION_SCHEMA } from "../../storage/entry.ts";
import { decodeSessionCommand } from "../locks/session-command.ts";
import { decodeTransaction, isPut, TRANSACTION_SCHEMA } from "../locks/transaction.ts";
import { OPERATIONS_SCHEMA } from "./operations.ts";
import { decodeOperations } from "./placed-operations.ts";
import { parseCommand } from "./text-commands.ts";

const decoder = new TextDecoder();

/** Whether an entry's command stores no value: it deletes keys, or gives up locks. */
export function onlyDeletes(schema: number, bytes: Uint8Array): boolean {
  try {
    if (schema === TEXT_SCHEMA) return parseCommand(decoder.decode(bytes)).verb === "DEL";
    if (schema === SESSION_SCHEMA) return decodeSessionCommand(bytes).type !== "create";
    if (schema === TRANSACTION_SCHEMA)
      return decodeTransaction(bytes).every(
        (step) => !isPut(step) || (step.verb === "unlock" && step.value.length === 0),
      );
    if (schema !== OPERATIONS_SCHEMA) return false;
    return decodeOperations(bytes).operations.every(({ type }) => type === "delete");
  } catch (error) {
    if (error instanceof RaftLiteError) return false;
    throw error;
  }
}
