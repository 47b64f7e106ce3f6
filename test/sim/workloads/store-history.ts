import type {
  Condition,
  KeyTarget,
  ReadMode,
  StoreAnswer,
  StoreCall,
  StoreOperation,
  WriteStep,
  WriteStepResult,
} from "../../../sim/workloads/store/operation.ts";

/** Histories of the key-value store, made by hand. */

export const open = Number.POSITIVE_INFINITY;

/** `[from, to, operation, answer]`; without an answer the outcome is unknown. */
export type Line = readonly [from: number, to: number, operation: StoreOperation, answer?: StoreAnswer];

/** Builds a history on one node. `runs` gives the node's incarnation for each line, by default 1. */
export function history(lines: readonly Line[], runs: readonly number[] = []): StoreCall[] {
  return lines.map(([invokedAt, to, operation, answer], at) => ({
    client: at,
    node: "A",
    run: runs[at] ?? 1,
    operation,
    answer: answer ?? null,
    invokedAt,
    endedAt: to === open ? 1000 : to,
  }));
}

export function put(key: string, value: string, on: Condition = null): WriteStep {
  return { type: "put", key, value, on };
}

export function del(key: string, on: Condition = null): WriteStep {
  return { type: "delete", key, on };
}

export function delUnder(prefix: string): WriteStep {
  return { type: "delete-under", prefix };
}

export function text(step: WriteStep): StoreOperation {
  return { type: "write", form: "text", atomic: false, steps: [step] };
}

export function each(...steps: WriteStep[]): StoreOperation {
  return { type: "write", form: "batch", atomic: false, steps };
}

export function all(...steps: WriteStep[]): StoreOperation {
  return { type: "write", form: "batch", atomic: true, steps };
}

/** "a/" is a prefix, "a" a key. */
export function read(what: string, mode: ReadMode = { type: "linearizable" }): StoreOperation {
  const target: KeyTarget = what.endsWith("/") ? { prefix: what } : { key: what };
  return { type: "read", form: "index", target, mode };
}

export function local(what: string): StoreOperation {
  return read(what, { type: "local" });
}

export function watch(what: string, after: number): StoreOperation {
  return read(what, { type: "blocking", after, waitMs: 1000 });
}

export function answer(...results: WriteStepResult[]): StoreAnswer {
  return { type: "write", index: null, results };
}

/** The result of a step that changed a key. By default it has no index, like the response to a text command. */
export function done(index: number | null = null): WriteStepResult {
  return { ok: true, changed: true, index };
}

export function nothing(index: number | null = null): WriteStepResult {
  return { ok: true, changed: false, index };
}

export function refused(index: number | null = null): WriteStepResult {
  return { ok: false, changed: false, index };
}

/** `items`: "key=value" or "key=value@index". */
export function found(index: number | null, ...items: string[]): StoreAnswer {
  return {
    type: "read",
    index,
    items: items.map((item) => {
      const [, key = "", value = "", modifyIndex] = /^([^=]+)=([^@]*)(?:@(\d+))?$/.exec(item) ?? [];
      return { key, value, modifyIndex: modifyIndex === undefined ? null : Number(modifyIndex) };
    }),
  };
}
