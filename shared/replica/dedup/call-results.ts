import { asResult, isLookalike } from "../../protocol/refusal.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import { stateFromText, stateToText } from "../../util/state-text.ts";

/** The outcome of the first log entry of a call, as it was returned to the client. */
export interface FirstOutcome {
  readonly index: LogIndex;
  readonly ordinal: number;
  readonly term: Term;
  /** The schema of that entry. Earlier releases have not stored it. */
  readonly schema?: number;
  readonly result: unknown;
}

interface StoredOutcome extends FirstOutcome {
  /**
   * Marks a successful result that happens to have the fields of a refusal (a command's error value), so that it is not
   * mistaken for an error when it is read back.
   */
  readonly isResult?: true;
}

/** A simple result has at most this many distinct objects, each with at most this many fields. */
const MAX_SIMPLE_PARTS = 16;
/** An array in a simple result has at most as many items as a batch has operations. */
const MAX_SIMPLE_ITEMS = 4096;

/** Serializes an outcome. Returns null if the text is longer than `maxLength`, or the outcome is not plain data. */
export function outcomeToText(outcome: FirstOutcome, maxLength: number): string | null {
  const { index, ordinal, term, schema, result } = outcome;
  const stored: StoredOutcome = isLookalike(result) ? { ...outcome, isResult: true } : outcome;
  let text = "";
  try {
    // Every node runs this code for every client call, so simple results avoid `stateToText`, which is several times slower.
    const isPlain = !stored.isResult && schema !== undefined;
    if (isPlain && isSmallJson(result, [])) {
      text = JSON.stringify({ index, ordinal, term, schema, result });
      return text.length > maxLength ? null : text;
    }
    const simple = isPlain ? simpleText(result, [outcome], maxLength) : null;
    const parts =
      simple === null
        ? stateToText(stored, true)
        : [`{"index":${index},"ordinal":${ordinal},"term":${term},"schema":${schema},"result":${simple}}`];
    for (const part of parts) {
      text += part;
      if (text.length > maxLength) return null;
    }
  } catch {
    return null;
  }
  return text;
}

/**
 * Whether the value has no text, no list and no repeated object, like the result of a put. `JSON.stringify` then writes what
 * `simpleText` would, in half the time.
 */
function isSmallJson(value: unknown, seen: object[]): boolean {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0);
  if (typeof value !== "object" || value === null) return value === null || typeof value === "boolean";
  if (seen.includes(value) || seen.push(value) > MAX_SIMPLE_PARTS || "toJSON" in value) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  // A list of one item passes, and any longer list does not.
  const isSingle = prototype === Array.prototype && (value as unknown[]).length === 1;
  if (!isSingle && (prototype !== Object.prototype || Object.getOwnPropertySymbols(value).length > 0))
    return false;
  const names = Object.keys(value);
  if (isSingle ? names.length !== 1 || names[0] !== "0" : names.length > MAX_SIMPLE_PARTS) return false;
  for (const name of names) {
    const field: unknown = Object.getOwnPropertyDescriptor(value, name)!.value;
    if (name[0] === "$" || name === "__proto__" || (field !== true && !isSmallJson(field, seen)))
      return false;
  }
  return true;
}

/**
 * Returns the text that `stateToText` would write, or null unless the value is JSON with few distinct objects. `seen` collects
 * the objects in the order in which they begin, because a repeated object is written as its position in that order.
 */
function simpleText(value: unknown, seen: object[], maxLength: number): string | null {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0) ? `${value}` : null;
  if (typeof value === "boolean" || value === null) return `${value}`;
  if (typeof value !== "object") return typeof value === "string" ? JSON.stringify(value) : null;
  const position = seen.indexOf(value);
  if (position >= 0) return `{"$same":${position}}`;
  if (seen.push(value) > MAX_SIMPLE_PARTS) return null;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Array.prototype) return itemsText(value as unknown[], seen, maxLength);
  if (prototype !== Object.prototype || Object.getOwnPropertySymbols(value).length > 0) return null;
  const names = Object.keys(value);
  if (names.length > MAX_SIMPLE_PARTS) return null;
  let text = "";
  for (const name of names) {
    if (name[0] === "$" || name === "__proto__") return null;
    // Take the value from its property descriptor, so that no getter runs. A getter's descriptor has no `value`.
    const field = simpleText(Object.getOwnPropertyDescriptor(value, name)!.value, seen, maxLength);
    if (field === null) return null;
    text += `${text === "" ? "" : ","}${JSON.stringify(name)}:${field}`;
  }
  return `{${text}}`;
}

function itemsText(items: readonly unknown[], seen: object[], maxLength: number): string | null {
  if (items.length > MAX_SIMPLE_ITEMS || Object.keys(items).length !== items.length) return null;
  let text = "";
  for (let at = 0; at < items.length;) {
    const item = items[at];
    const first = simpleText(item, seen, maxLength);
    if (first === null || text.length > maxLength) return null;
    text += at === 0 ? first : `,${first}`;
    // The operations of a batch share one result object, so a run of it is written at once.
    const next = ++at;
    while (at < items.length && typeof item === "object" && items[at] === item) at++;
    if (at > next) text += `,${simpleText(item, seen, maxLength)}`.repeat(at - next);
  }
  return `[${text}]`;
}

export function outcomeFromText(text: string): FirstOutcome {
  const { isResult, ...outcome } = stateFromText(text) as StoredOutcome;
  if (isResult) asResult(outcome.result);
  return outcome;
}
