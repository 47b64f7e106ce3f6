import { badInput } from "../errors.ts";

/**
 * Returns `value` as JSON. Throws ClientError `bad-value` if JSON would lose a part of it. An object's `toJSON` is trusted, and
 * a property that is undefined counts as absent.
 */
export function jsonText(value: unknown): string {
  const refuse = (why: string): Error => badInput("bad-value", `the value cannot be stored as JSON: ${why}`);
  if (value === undefined) throw refuse("it is undefined; to remove the key, call delete");
  let problem = "";
  function check(this: Record<string, unknown>, name: string, part: unknown): unknown {
    const lost = part === undefined && !Array.isArray(this) ? null : lostKind(part, this[name]);
    if (lost === null) return part;
    problem ||= `${name === "" ? "it" : JSON.stringify(name)} is ${lost}; use plain objects, arrays, strings, finite numbers, booleans and null`;
    return null;
  }
  let text: string | undefined;
  try {
    text = JSON.stringify(value, check);
  } catch (error) {
    // A cycle, or an error of a getter or `toJSON`.
    throw refuse(String(error));
  }
  if (problem !== "" || text === undefined) throw refuse(problem || "its toJSON returns undefined");
  return text;
}

/** Names what JSON cannot hold, or returns null. `part` is the result of `original.toJSON`, if there is such a method. */
function lostKind(part: unknown, original: unknown): string | null {
  if (typeof part === "string" || typeof part === "boolean") return null;
  if (typeof part === "number") return Number.isFinite(part) ? null : String(part);
  if (typeof part !== "object") return `of type ${typeof part}`;
  if (part === null) return original instanceof Date ? "an invalid Date" : null;
  // The test for a plain object also accepts those of another realm.
  const prototype = Object.getPrototypeOf(part);
  const isPlain = Array.isArray(part) || prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain && !ArrayBuffer.isView(original) ? null : `of type ${Object(original).constructor?.name}`;
}
