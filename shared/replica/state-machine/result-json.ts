/**
 * A result as JSON. A Map becomes an array of pairs, a Set an array, a Uint8Array base64, a bigint a string of digits and
 * a Date its ISO text.
 */
export function resultToJson(result: unknown): string | undefined {
  return JSON.stringify(result, jsonForm);
}

function jsonForm(_name: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (value instanceof Map || value instanceof Set) return [...value];
  return value instanceof Uint8Array ? value.toBase64() : value;
}
