import type { LogEntry } from "../../storage/entry.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { decodeTransaction, isOfPrefix, isRead, TRANSACTION_SCHEMA } from "../locks/transaction.ts";
import { OPERATIONS_SCHEMA } from "./operations.ts";
import { decodeOperations } from "./placed-operations.ts";
import { parseCommand } from "./text-commands.ts";

/** The keys that some commands may change, found without applying them. An index is that of the last such command; 0: none. */
export class TouchedKeys {
  readonly #keys = new Map<string, number>();
  /** The prefixes of recursive deletions. */
  readonly #prefixes = new Map<string, number>();

  /** `commands` in the order of the log. */
  constructor(commands: Iterable<LogEntry>) {
    for (const { index, data } of commands) this.#add(index, data.schema, data.bytes);
  }

  #add(index: number, schema: number, bytes: Uint8Array): void {
    try {
      if (schema === TEXT_SCHEMA) {
        const { verb, key } = parseCommand(new TextDecoder().decode(bytes));
        if (verb !== "GET") this.#keys.set(key, index);
      } else if (schema === OPERATIONS_SCHEMA) {
        for (const operation of decodeOperations(bytes).operations) {
          const isPrefix = operation.type === "delete" && operation.recurse;
          (isPrefix ? this.#prefixes : this.#keys).set(operation.key, index);
        }
      } else if (schema === TRANSACTION_SCHEMA) {
        for (const step of decodeTransaction(bytes))
          if (!isRead(step)) (isOfPrefix(step) ? this.#prefixes : this.#keys).set(step.key, index);
      } else {
        // The end of a session, for example, does not name its keys.
        this.#prefixes.set("", index);
      }
    } catch {
      // A command that cannot be read changes nothing: it is refused when it is applied.
    }
  }

  lastTo(key: string): number {
    let last = this.#keys.get(key) ?? 0;
    for (const [prefix, index] of this.#prefixes) if (key.startsWith(prefix)) last = Math.max(last, index);
    return last;
  }

  lastUnder(prefix: string): number {
    let last = this.lastTo(prefix);
    for (const keys of [this.#keys, this.#prefixes]) {
      for (const [key, index] of keys) if (key.startsWith(prefix)) last = Math.max(last, index);
    }
    return last;
  }
}
