import { SESSION_SCHEMA, TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import type { SessionCommand } from "../../../shared/store/commands/session-command.ts";
import {
  decodeSessionCommand,
  encodeSessionCommand,
} from "../../../shared/store/commands/session-command.ts";
import { acceptCommand } from "../../../shared/store/commands/text-commands.ts";
import type { TransactionStep, Verb } from "../../../shared/store/commands/transaction.ts";
import {
  decodeTransaction,
  encodeTransaction,
  isPut,
  isRead,
  TRANSACTION_SCHEMA,
} from "../../../shared/store/commands/transaction.ts";
import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { Operation } from "../../checkers/history.ts";
import type { CommittedCommand } from "../../invariants/committed-log.ts";

/** A command in the log. `set` is the text command, which uses a different code path than a transaction. */
export type LockCommand =
  | SessionCommand
  | { readonly type: "transaction"; readonly steps: readonly TransactionStep[] }
  | { readonly type: "set"; readonly key: string; readonly value: string };

/** A client's request. `renew` returns whether the session exists, and `list` returns a `LockList`. */
export type LockRequest =
  LockCommand | { readonly type: "renew"; readonly id: string } | { readonly type: "list" };

export type LockOperation = Operation<KeyValueStore> & { readonly request: LockRequest };

/** All sessions and all locked or delayed keys, both sorted. */
export interface LockList {
  readonly sessions: readonly string[];
  readonly taken: readonly (readonly [key: string, session: string, isDelayed: boolean])[];
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function step(
  verb: Verb,
  key: string,
  {
    value = "",
    ...more
  }: Partial<Pick<TransactionStep, "session" | "index" | "flags" | "exactFlags"> & { value: string }> = {},
): TransactionStep {
  return { verb, key, value: encoder.encode(value), index: 0, session: "", flags: 0, ...more };
}

export function transaction(...steps: readonly TransactionStep[]): LockCommand {
  return { type: "transaction", steps };
}

/** Turns a request into the operation that a node executes, as the HTTP routes do. */
export function toLockOperation(request: LockRequest): LockOperation {
  return { ...bare(request), request };
}

function bare(request: LockRequest): Operation<KeyValueStore> {
  switch (request.type) {
    case "list":
      return { type: "read", name: "LIST", read: listLocks };
    case "renew":
      return {
        type: "read",
        name: `RENEW ${request.id}`,
        read: (store) => store.sessions.has(request.id),
        settle: (node, _store, options) => node.renew(request.id, options),
      };
    case "set": {
      const name = `SET ${request.key}=${request.value}`;
      return { type: "command", name, schema: TEXT_SCHEMA, bytes: acceptCommand(name).bytes };
    }
    case "transaction": {
      const { steps } = request;
      const name = `TXN [${steps.map(describeStep).join(", ")}]`;
      if (steps.every(isRead))
        return { type: "read", name, read: (store) => [...store.readTransaction(steps)].at(-1) };
      return { type: "command", name, schema: TRANSACTION_SCHEMA, bytes: encodeTransaction(steps) };
    }
    default:
      return {
        type: "command",
        name: JSON.stringify(request),
        schema: SESSION_SCHEMA,
        bytes: encodeSessionCommand(request),
      };
  }
}

function describeStep(one: TransactionStep): string {
  const { verb, key, value, index, session } = one;
  const target = isPut(one) ? `${key}=${decoder.decode(value)}` : key;
  return [verb, target, index > 0 && `@${index}`, session].filter(Boolean).join(" ");
}

export function readCommand({ schema, bytes }: CommittedCommand): LockCommand {
  if (schema === SESSION_SCHEMA) return decodeSessionCommand(bytes);
  if (schema === TRANSACTION_SCHEMA) return transaction(...decodeTransaction(bytes));
  const [, key = "", value = ""] = decoder.decode(bytes).split(/[ =]/);
  return { type: "set", key, value };
}

export function listLocks(store: KeyValueStore): LockList {
  const taken = [...store.takenKeys()].filter((one) => one !== null);
  return {
    sessions: [...store.sessions.keys()].sort(),
    taken: taken.map(({ key, session, isDelayed }) => [key, session.id, isDelayed] as const).sort(),
  };
}
