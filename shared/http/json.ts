import { decodeText } from "../decode-text.ts";
import { parseWithFlags } from "../json.ts";
import { jsonFault } from "../json-fault.ts";
import { quoteTrouble } from "./command/quote-trouble.ts";
import { httpError } from "./http-error.ts";

/** A body as text. Throws `bad-encoding` (400) where `decode` knows none. */
export function bodyText(bytes: Uint8Array, decode = decodeText): string {
  const text = decode(bytes);
  if (text !== null) return text;
  throw httpError(400, "bad-encoding", "the request body is not valid UTF-8");
}

/** Any JSON; `example` shows the sender of anything else what was expected. Flags above 2^53-1 are bigints. */
export function parseValue(text: string, example: string): unknown {
  if (text.trim() === "") throw malformed(`the request body is empty; send e.g. ${example}`);
  const value = parseWithFlags(text);
  if (value !== undefined) return value;
  const { position, message } = jsonFault(text);
  const trouble = quoteTrouble(text);
  const causes = trouble === null ? message : `${message}; ${trouble}`;
  throw httpError(400, "bad-json", `the request body is not JSON: ${causes}; send e.g. ${example}`, {
    position,
  });
}

/** The same for a JSON object. */
export function parseObject(text: string, example: string): Readonly<Record<string, unknown>> {
  const value = parseValue(text, example);
  if (kindOf(value) === "an object") return value as Record<string, unknown>;
  throw malformed(`the request body is ${kindOf(value)}, not a JSON object; send e.g. ${example}`);
}

/** The same for an array. */
export function parseArray(text: string, example: string): readonly unknown[] {
  const value = parseValue(text, example);
  if (Array.isArray(value)) return value;
  throw malformed(`the request body is ${kindOf(value)}, not an array; send e.g. ${example}`);
}

/** `a number`, `null`, …: for messages. */
export function kindOf(value: unknown): string {
  if (value === null) return "null";
  if (typeof value === "bigint") return "a number";
  if (Array.isArray(value)) return "an array";
  return typeof value === "object" ? "an object" : `a ${typeof value}`;
}

export function badField(message: string): Error {
  return httpError(400, "bad-field", message);
}

function malformed(message: string): Error {
  return httpError(400, "bad-json", message);
}
