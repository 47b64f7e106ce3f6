import { currentIndex } from "../../../shared/http/kv/consul-index.ts";
import type { ReadRequest } from "../../../shared/http/kv/kv-parameters.ts";
import { untilReadable } from "../../../shared/http/kv/read-route.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import type { Operation as StoreStep } from "../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import type { BatchResult } from "../../../shared/store/commands/results.ts";
import { acceptCommand } from "../../../shared/store/commands/text-commands.ts";
import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { StoredKey } from "../../../shared/store/keys/stored-key.ts";
import type { Operation, Outcome } from "../../checkers/history.ts";
import type {
  KeyTarget,
  ReadOperation,
  StoreAnswer,
  StoreOperation,
  WriteStep,
  WriteStepResult,
} from "./operation.ts";
import { commandText, describeOperation } from "./operation.ts";

export type KeyValueOperation = Operation<KeyValueStore> & { readonly on: StoreOperation };

/** What a read gets from a node's state machine. */
export interface Shown {
  /** The index that the HTTP API would return in the X-Consul-Index header. */
  readonly index: number;
  readonly items: readonly ShownItem[];
}

export interface ShownItem {
  readonly key: string;
  readonly value: string;
  readonly flags: number;
  readonly createIndex: number;
  readonly modifyIndex: number;
  readonly expiresAt?: number;
}

const encoder = new TextEncoder();
/** No simulated cluster is restored from a backup, and no simulated blocking read is stale. */
const NODE_FACTS = { firstIndex: 1, leaderContactMs: () => null };
const decoder = new TextDecoder();

/** Turns a store operation into the operation that a node executes, as the HTTP routes do. */
export function toNodeOperation(on: StoreOperation): KeyValueOperation {
  return { ...bare(on, describeOperation(on)), on };
}

function bare(operation: StoreOperation, name: string): Operation<KeyValueStore> {
  if (operation.type === "write") {
    const { form, atomic, steps } = operation;
    if (form === "text") {
      const { bytes } = acceptCommand(commandText(operation));
      return { type: "command", name, schema: TEXT_SCHEMA, bytes };
    }
    const bytes = encodeOperations({ atomic, operations: steps.map(toStoreStep) });
    return { type: "command", name, schema: OPERATIONS_SCHEMA, bytes };
  }
  const { form, target, mode } = operation;
  const read = (store: KeyValueStore) => show(store, target);
  if (form === "text") return { type: "read", name, read };
  const asked: ReadRequest = {
    key: "key" in target ? target.key : target.prefix,
    form: { type: "key" in target ? "row" : "rows" },
    isStale: mode.type === "local",
    blocking: mode.type === "blocking" ? { index: mode.after, waitMs: mode.waitMs } : null,
  };
  return {
    type: "read",
    name,
    read,
    settle: (node, store, options) =>
      untilReadable({ node: { ...node, ...NODE_FACTS }, store }, asked, options),
    waitMs: asked.blocking?.waitMs ?? 0,
  };
}

function toStoreStep(step: WriteStep): StoreStep {
  if (step.type === "delete-under") return { type: "delete", key: step.prefix, recurse: true, cas: null };
  const cas = step.on !== null && "index" in step.on ? step.on.index : null;
  if (step.type === "delete") return { type: "delete", key: step.key, recurse: false, cas };
  return { type: "put", key: step.key, value: encoder.encode(step.value), flags: 0, cas };
}

function show(store: KeyValueStore, target: KeyTarget): Shown {
  const index = currentIndex({ node: NODE_FACTS, store });
  if ("prefix" in target) return { index, items: store.list(target.prefix).map(showItem) };
  const found = store.get(target.key);
  return { index, items: found === null ? [] : [showItem({ key: target.key, ...found })] };
}

export function showItem({
  key,
  value,
  flags,
  createRevision,
  modifyRevision,
  expiresAt,
}: StoredKey): ShownItem {
  return {
    key,
    value: decoder.decode(value),
    flags,
    createIndex: createRevision,
    modifyIndex: modifyRevision,
    ...(expiresAt !== undefined && { expiresAt }),
  };
}

/** Converts a node's result into the checker's response format. Throws if the result is impossible for the operation. */
export function readResult(
  operation: StoreOperation,
  { result, index }: Outcome & { type: "ok" },
): StoreAnswer {
  if (operation.type === "read") return readShown(operation, result as Shown);
  if (operation.form === "text") return { type: "write", index, results: [readText(result)] };
  const results = (result as BatchResult).results.map(({ ok, ModifyIndex }) => {
    return { ok, changed: ok && ModifyIndex > 0, index: ModifyIndex };
  });
  return { type: "write", index, results };
}

/** Converts a read's result for the checker. The text command GET returns no indexes. */
function readShown({ form }: ReadOperation, { index, items }: Shown): StoreAnswer {
  if (form === "index") return { type: "read", index, items };
  const bare = items.map(({ key, value }) => ({ key, value, modifyIndex: null }));
  return { type: "read", index: null, items: bare };
}

function readText(result: unknown): WriteStepResult {
  const changed = result === "OK" || result === true || result === 1;
  if (changed || result === 0 || result === false) return { ok: result !== false, changed, index: null };
  throw new Error(`no text command is answered with ${JSON.stringify(result)}`);
}
