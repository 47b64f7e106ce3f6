import { decodeText } from "../util/decode-text.ts";
import { parseWithFlags } from "../util/json.ts";
import { jsonFault } from "../util/json-fault.ts";
import { httpError } from "./http-error.ts";

/** Decodes a body. Throws `bad-encoding` (400) if `decode` does not recognise the encoding. */
export function bodyText(bytes: Uint8Array, decode = decodeText): string {
  const text = decode(bytes);
  const isOnlyUtf16Mark = text === "" && bytes.length === 2;
  if (text !== null && !isOnlyUtf16Mark) return text;
  throw httpError(400, "bad-encoding", "the request body is not valid UTF-8");
}

/** Parses any JSON. The error for invalid JSON shows `example`. Flags above 2^53-1 become bigints. */
export function parseValue(text: string, example: string): unknown {
  if (text.trim() === "") throw malformed(`the request body is empty; example: ${example}`);
  const value = parseWithFlags(text);
  if (value !== undefined) return value;
  const { position, message } = jsonFault(text);
  const trouble = quoteTrouble(text);
  const causes = trouble === null ? message : `${message}; ${trouble}`;
  throw httpError(400, "bad-json", `the request body is not valid JSON: ${causes}; example: ${example}`, {
    position,
  });
}

/** Like `parseValue`, but requires a JSON object. */
export function parseObject(text: string, example: string): Readonly<Record<string, unknown>> {
  const value = parseValue(text, example);
  if (kindOf(value) === "an object") return value as Record<string, unknown>;
  throw malformed(`the request body must be a JSON object, not ${kindOf(value)}; example: ${example}`);
}

/** Like `parseValue`, but requires an array. */
export function parseArray(text: string, example: string): readonly unknown[] {
  const value = parseValue(text, example);
  if (Array.isArray(value)) return value;
  throw malformed(`the request body must be an array, not ${kindOf(value)}; example: ${example}`);
}

/** Describes a value's type for error messages, such as `a number` or `null`. */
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

const OF_DOCUMENTS = /[\u00ab\u00bb\u2018-\u201f]/;
const BEFORE_QUOTES = /^\s*'?\s*\{\s*\\"/;
const SINGLE_QUOTES = /^\s*\{\s*'/;
/** Matches JSON that a shell has mangled: the body begins with a single quote, or its first field name has no quotes. */
const CHANGED = /^\s*(?:'|\{\s*[\w-]+\s*:)/;

/**
 * A hint for an invalid JSON body whose quotes were mangled. Few users mistype quotes, but cmd.exe, PowerShell and PDFs
 * change them. null: something else is wrong.
 */
function quoteTrouble(text: string): string | null {
  if (OF_DOCUMENTS.test(text)) {
    return "the body contains curly quotes, as in a PDF or a document: retype them as straight quotes";
  }
  if (BEFORE_QUOTES.test(text)) {
    return "the body contains backslashes before its quotes: omit them in this shell";
  }
  if (SINGLE_QUOTES.test(text)) return "the body uses single quotes, but JSON requires double quotes";
  if (CHANGED.test(text)) {
    return (
      "the shell changed the quotes in the body: escape each double quote with a backslash, " +
      "and wrap the body in double quotes (single quotes in PowerShell)"
    );
  }
  return null;
}
