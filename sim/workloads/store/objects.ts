import type { KeyTarget, StoreCall, StoreOperation } from "./operation.ts";
import { isUnder } from "./operation.ts";

/**
 * A set of keys that are connected by multi-key operations, with all operations on those keys. A history is linearizable if
 * the operations of each such set are linearizable.
 */
export interface StoreObject {
  readonly keys: readonly string[];
  readonly calls: readonly StoreCall[];
}

/** Splits a history into sets of keys that share no operation. */
export function objectsOf(calls: readonly StoreCall[]): StoreObject[] {
  const named = calls.flatMap(({ operation }) => targetsOf(operation));
  const keys = new Set(named.flatMap((target) => ("key" in target ? target.key : [])));
  for (const { answer } of calls)
    if (answer?.type === "read") for (const { key } of answer.items) keys.add(key);
  const touched = new Map(calls.map((call) => [call, keysOf(call.operation, keys)]));
  /** For each key, the representative key of its set. */
  const roots = new Map([...keys].map((key) => [key, key]));
  for (const tied of touched.values()) {
    const joined = tied.map((key) => roots.get(key));
    for (const [key, root] of roots) if (joined.includes(root)) roots.set(key, joined[0]!);
  }
  const callsByRoot = Map.groupBy(calls, (call) => roots.get(touched.get(call)![0]!));
  const keysByRoot = Map.groupBy(keys, (key) => roots.get(key));
  return [...keysByRoot].map(([root, own]) => ({ keys: own, calls: callsByRoot.get(root) ?? [] }));
}

function keysOf(operation: StoreOperation, keys: ReadonlySet<string>): string[] {
  return targetsOf(operation).flatMap((target) => {
    return "key" in target ? target.key : [...keys].filter((key) => isUnder(target, key));
  });
}

function targetsOf(operation: StoreOperation): readonly KeyTarget[] {
  return operation.type === "read" ? [operation.target] : operation.steps;
}
