import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { Clients, HistoryRecord } from "../../checkers/history.ts";
import { checkStore } from "./checker.ts";
import { compareWithLog } from "./compare.ts";
import type { StoreShape } from "./load.ts";
import { StoreLoad } from "./load.ts";
import type { KeyValueOperation } from "./node-operation.ts";
import { readResult, toNodeOperation } from "./node-operation.ts";
import type { StoreCall } from "./operation.ts";

/** Clients of the key-value store, and the checker of their history. */
export function keyValueClients(count: number, shape: StoreShape): Clients<KeyValueStore, KeyValueOperation> {
  const load = new StoreLoad(shape);
  return {
    count,
    next: (client, random) => toNodeOperation(load.next(client, random)),
    answered({ client, operation: { on }, outcome }) {
      if (outcome.type === "ok") load.heard(client, on, readResult(on, outcome));
    },
    judge: (history) => checkStore(callsOf(history)),
    compare: compareWithLog,
    dump: dumpKeys,
  };
}

const decoder = new TextDecoder();

export function dumpKeys(store: KeyValueStore): string {
  const rows = [...store.dump()].map(({ value, ...rest }) => ({ ...rest, value: decoder.decode(value) }));
  return JSON.stringify(rows);
}

/** Converts a history to the checker's calls. Omits operations that were certainly not executed. */
export function callsOf(history: readonly HistoryRecord<KeyValueOperation>[]): StoreCall[] {
  return history.flatMap(({ client, node, run, operation: { on }, outcome, invokedAt, endedAt }) => {
    if (outcome.type === "none") return [];
    const answer = outcome.type === "ok" ? readResult(on, outcome) : null;
    return [{ client, node, run, operation: on, answer, invokedAt, endedAt }];
  });
}
