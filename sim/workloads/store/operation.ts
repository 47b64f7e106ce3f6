/**
 * Operations and answers of the key-value store, the same for simulated nodes and over HTTP. Plain data: a history of them
 * can be stored as JSON and checked again.
 */

export type StoreOperation = WriteOperation | ReadOperation;

/** One write command. Its steps (puts and deletes) take effect together, and each step sees the effects of the earlier steps. */
export interface WriteOperation {
  readonly type: "write";
  /** How the write is sent. A text command does one thing: SET puts, DEL deletes, and CAS puts if the key has a given value. */
  readonly form: "text" | "batch";
  /** If true, the whole write is rolled back when one of its puts or deletes is rejected. */
  readonly atomic: boolean;
  readonly steps: readonly WriteStep[];
  /**
   * What a delete with an `index` above 0 does if its key is absent. It succeeds in the store, and fails in POST /v1/kv. With
   * "either", the request may have reached a node of 0.13, where it succeeds there too.
   */
  readonly ifAbsent?: "fails" | "either";
}

export type WriteStep =
  | { readonly type: "put"; readonly key: string; readonly value: string; readonly on: Condition }
  | { readonly type: "delete"; readonly key: string; readonly on: Condition }
  /** Deletes all keys that begin with `prefix`. */
  | { readonly type: "delete-under"; readonly prefix: string };

/**
 * The condition of a put or delete. With `value`, the key must have that value. With `index`, the key must have that
 * ModifyIndex, where 0 means absent. Deleting an absent key succeeds, except as `ifAbsent` says.
 */
export type Condition = null | { readonly value: string } | { readonly index: number };

export interface ReadOperation {
  readonly type: "read";
  readonly form: "text" | "index";
  readonly target: KeyTarget;
  readonly mode: ReadMode;
}

/** A key, or all keys that begin with a prefix. */
export type KeyTarget = { readonly key: string } | { readonly prefix: string };

export type ReadMode =
  | { readonly type: "linearizable" }
  /** A stale read of the state that this node has applied. */
  | { readonly type: "local" }
  /**
   * A linearizable blocking read. It returns when the key or prefix has changed after index `after`, or when `waitMs` has
   * passed.
   */
  | { readonly type: "blocking"; readonly after: number; readonly waitMs: number };

export type StoreAnswer = WriteAnswer | ReadAnswer;

export interface WriteAnswer {
  readonly type: "write";
  /** The log index of the command's entry, or null if the response does not include it. */
  readonly index: number | null;
  /** One result for each put or delete in the write. */
  readonly results: readonly WriteStepResult[];
}

export interface WriteStepResult {
  /** Whether the step succeeded. True even if there was nothing to do. */
  readonly ok: boolean;
  /** Whether the step changed anything. Null if the response does not say. */
  readonly changed: boolean | null;
  /**
   * For a successful step, the index of its change, or 0 if nothing changed. For a rejected step, the key's ModifyIndex.
   * Null if the response does not say.
   */
  readonly index: number | null;
}

export interface ReadAnswer {
  readonly type: "read";
  /** The index of the newest change in the state that was read (X-Consul-Index), or null if the response does not include it. */
  readonly index: number | null;
  /** The items, sorted by key. */
  readonly items: readonly SeenItem[];
}

export interface SeenItem {
  readonly key: string;
  readonly value: string;
  /** Null if the response does not include the index. */
  readonly modifyIndex: number | null;
}

/** Whether a read of `target` covers `key`. */
export function isUnder(target: KeyTarget, key: string): boolean {
  return "key" in target ? key === target.key : key.startsWith(target.prefix);
}

export function describeOperation(operation: StoreOperation): string {
  if (operation.type === "read") {
    const { form, target, mode } = operation;
    const what = "key" in target ? target.key : `${target.prefix}*`;
    if (form === "text") return `GET ${what}`;
    if (mode.type === "local") return `READ ${what} as it is here`;
    return mode.type === "blocking"
      ? `WATCH ${what} after ${mode.after} for ${mode.waitMs} ms`
      : `READ ${what}`;
  }
  const { form, atomic, steps } = operation;
  if (form === "text") return commandText(operation);
  return `${atomic ? "ALL" : "EACH"} [${steps.map(describeStep).join(", ")}]`;
}

/** Formats a write as a text command for POST /command. Throws if no text command can express the write. */
export function commandText({ steps }: WriteOperation): string {
  const [step] = steps;
  if (steps.length === 1 && step?.type === "delete" && step.on === null) return `DEL ${step.key}`;
  if (steps.length === 1 && step?.type === "put") {
    if (step.on === null) return `SET ${step.key}=${step.value}`;
    if ("value" in step.on) return `CAS ${step.key} ${step.on.value} ${step.value}`;
  }
  throw new Error(`no text command does this: ${steps.map(describeStep).join(", ")}`);
}

function describeStep(step: WriteStep): string {
  if (step.type === "delete-under") return `DELETE ${step.prefix}*`;
  const { key, on } = step;
  const condition = on === null ? "" : ` if it is ${"index" in on ? `@${on.index}` : on.value}`;
  return step.type === "delete" ? `DELETE ${key}${condition}` : `PUT ${key}=${step.value}${condition}`;
}

function describeAnswer(answer: StoreAnswer): string {
  if (answer.type === "read") {
    const items = answer.items.map(
      ({ key, value, modifyIndex }) => `${key}=${value}${modifyIndex === null ? "" : ` @${modifyIndex}`}`,
    );
    return `[${items.join(", ")}]${answer.index === null ? "" : ` at ${answer.index}`}`;
  }
  const results = answer.results.map(({ ok, changed, index }) => {
    const outcome = !ok ? "refused" : changed === false ? "nothing to do" : "done";
    return index === null ? outcome : `${outcome} (${index})`;
  });
  return results.join(", ");
}

/** One operation as its client saw it. Plain data. */
export interface StoreCall {
  readonly client: number;
  readonly node: string;
  /** The incarnation of the node that answered. */
  readonly run: number;
  readonly operation: StoreOperation;
  /** The response, or null if the outcome is unknown. An operation that was certainly not executed is omitted from the history. */
  readonly answer: StoreAnswer | null;
  /** The invocation's position in the global sequence of all operations' starts and ends. */
  readonly invokedAt: number;
  /** The position at which the response arrived or the client gave up. */
  readonly endedAt: number;
}

export interface WriteCall extends StoreCall {
  readonly operation: WriteOperation;
  readonly answer: WriteAnswer | null;
}

/** A read that got a response. Reads without a response are not checked, because they prove nothing. */
export interface ReadCall extends StoreCall {
  readonly operation: ReadOperation;
  readonly answer: ReadAnswer;
}

export function isWrite(call: StoreCall): call is WriteCall {
  return call.operation.type === "write";
}

export function isAnsweredRead(call: StoreCall): call is ReadCall {
  return call.operation.type === "read" && call.answer !== null;
}

/** Whether the call is a stale read, which returns one node's local state. */
export function isLocal({ operation }: StoreCall): boolean {
  return operation.type === "read" && operation.mode.type === "local";
}

export function describeCall({ client, node, operation, answer }: StoreCall): string {
  const heard = answer === null ? "was never answered" : `was answered with ${describeAnswer(answer)}`;
  return `${describeOperation(operation)} of client ${client} at ${node} ${heard}`;
}
