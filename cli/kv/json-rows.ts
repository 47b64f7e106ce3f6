import { getManyValues, none } from "stream-chain/defs.js";
import type { Token } from "stream-json/core/parser.js";
import { jsonParser } from "stream-json/core/parser.js";
import { fieldsOf } from "../../shared/util/json.ts";

/** The most characters that one row may hold. The largest value has 1.4 million in base64. */
const MAX_ROW_LENGTH = 8_000_000;
/** What each field adds to a row's length, so that the limit also bounds the number of fields. */
const FIELD_LENGTH = 64;
/** Stands for an array or object within a row. No caller reads their content. */
const NESTED = Object.freeze({});
const BAD_STRING = "a string lacks its closing quote, or has a bad escape or a control character";

export type Row = ReadonlyMap<string, unknown>;

/** A JSON number kept as text, because 64-bit flags do not fit in a JavaScript number. */
export class NumberText {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }
}

export interface RowListener {
  /** Gets each element of the array. An element that is not an object has no fields. */
  onRow(row: Row): void;
  /** Gets each field of a row as soon as it is parsed. */
  onField(name: string, value: unknown): void;
  /** Gets each field name of a document that is an object instead of an array. */
  onOuterName(name: string): void;
}

/** The document is not an array. */
export class NotAnArray extends Error {}

/**
 * Parses a JSON array of flat objects from pieces of text, and holds only the current row. Throws SyntaxError for invalid
 * JSON, RangeError for a row that is too large or too deep, NotAnArray, and whatever the listener throws.
 */
export class JsonRows {
  readonly #parse = jsonParser({ streamValues: false, maxPackedLength: MAX_ROW_LENGTH });
  readonly #listener: RowListener;
  #isArray = false;
  /** The number of open arrays and objects. The fields of a row are at depth 2. */
  #depth = 0;
  #row = new Map<string, unknown>();
  #rowLength = 0;
  /** The name of the field whose value comes next. */
  #name: string | null = null;

  constructor(listener: RowListener) {
    this.#listener = listener;
  }

  write(text: string): void {
    for (const token of this.#tokensOf(text)) this.#take(token);
  }

  /** Throws if the document is incomplete. */
  end(): void {
    for (const token of this.#tokensOf(none)) this.#take(token);
  }

  #tokensOf(text: string | typeof none): readonly Token[] {
    try {
      // `none` flushes a stage of stream-chain, although the types omit it.
      const tokens = this.#parse(text as string);
      return tokens === none ? [] : getManyValues(tokens);
    } catch (cause) {
      if (cause instanceof RangeError) throw tooLarge();
      const why = (cause as Error).message.replace(/^Parser (cannot parse input:|has) /, "");
      throw new SyntaxError(why === "escaped characters" ? BAD_STRING : why);
    }
  }

  #take(token: Token): void {
    switch (token.name) {
      case "startArray":
      case "startObject":
        if (this.#depth === 0) this.#isArray = token.name === "startArray";
        this.#depth++;
        break;
      case "endArray":
      case "endObject":
        if (--this.#depth > 0 || !this.#isArray) this.#endValue(NESTED, 0);
        break;
      case "keyValue":
        if (this.#depth === 1) this.#listener.onOuterName(token.value);
        else if (this.#depth === 2 && this.#isArray) this.#name = token.value;
        break;
      case "numberValue":
        this.#endValue(new NumberText(token.value), token.value.length);
        break;
      case "stringValue":
        this.#endValue(token.value, token.value.length);
        break;
      case "nullValue":
      case "trueValue":
      case "falseValue":
        this.#endValue(token.value, 0);
        break;
      default:
      // The other tokens carry values in parts, which `streamValues: false` turns off.
    }
  }

  #endValue(value: unknown, length: number): void {
    if (this.#depth === 0) throw new NotAnArray();
    if (this.#depth === 1 && this.#isArray) {
      this.#listener.onRow(this.#row);
      this.#row = new Map();
      this.#rowLength = 0;
    } else if (this.#depth === 2 && this.#name !== null) {
      this.#rowLength += this.#name.length + length + FIELD_LENGTH;
      if (this.#rowLength > MAX_ROW_LENGTH) throw tooLarge();
      this.#row.set(this.#name, value);
      this.#listener.onField(this.#name, value);
      this.#name = null;
    }
  }
}

/** Returns the rows that `JsonRows` would pass on for a whole document, or null if it is not a JSON array. */
export function wholeRows(text: string): Row[] | null {
  const keepDigits = (_: string, value: unknown, context?: { readonly source?: string }): unknown =>
    typeof value === "number" ? new NumberText(context!.source!) : value;
  try {
    const rows: unknown = JSON.parse(text, keepDigits);
    return Array.isArray(rows) ? rows.map((row) => new Map(Object.entries(fieldsOf(row)))) : null;
  } catch {
    return null;
  }
}

function tooLarge(): RangeError {
  return new RangeError("an entry is too large or too deeply nested");
}
