import { RaftLiteError } from "../../errors.ts";
import { isCount, parseJson } from "../../util/json.ts";
import { jsonFault } from "../../util/json-fault.ts";

const MAX_NAME_LENGTH = 256;

/** Validates and reads the fields of an untrusted message. Every error names the field and the expected value. */
export class MessageFields {
  readonly #values: Readonly<Record<string, unknown>>;
  readonly #where: string;

  private constructor(values: Readonly<Record<string, unknown>>, where: string) {
    this.#values = values;
    this.#where = where;
  }

  /** `where` names the object in an error: "the message", "entry 3". */
  static of(value: unknown, where: string): MessageFields {
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw badMessage(`${where} must be an object`);
    }
    return new MessageFields(value as Record<string, unknown>, where);
  }

  /** Returns a copy with one field set. */
  with(name: string, value: unknown): MessageFields {
    return new MessageFields({ ...this.#values, [name]: value }, this.#where);
  }

  has(name: string): boolean {
    return this.#values[name] !== undefined;
  }

  /** A whole number from 0 to 2^53 - 1: indexes, terms, counts, milliseconds. */
  count(name: string): number {
    const value = this.#values[name];
    if (!isCount(value)) throw this.#wrong(name, "a non-negative integer");
    return value;
  }

  countOr(name: string, absent: number): number {
    return this.has(name) ? this.count(name) : absent;
  }

  countOrNull(name: string): number | null {
    return this.#values[name] === null ? null : this.count(name);
  }

  boolean(name: string): boolean {
    const value = this.#values[name];
    if (typeof value !== "boolean") throw this.#wrong(name, "true or false");
    return value;
  }

  booleanOr(name: string, absent: boolean): boolean {
    return this.has(name) ? this.boolean(name) : absent;
  }

  text(name: string): string {
    const value = this.#values[name];
    if (typeof value !== "string") throw this.#wrong(name, "text");
    return value;
  }

  /** Reads a name or an address. Its length is limited because errors and log lines quote it. Real names are much shorter. */
  name(name: string): string {
    const text = this.text(name);
    if (text.length > MAX_NAME_LENGTH)
      throw this.#wrong(name, `a string of at most ${MAX_NAME_LENGTH} characters`);
    return text;
  }

  nameOrNull(name: string): string | null {
    return this.#values[name] === null ? null : this.name(name);
  }

  textOrNull(name: string): string | null {
    return this.#values[name] === null ? null : this.text(name);
  }

  textOr(name: string, absent: string): string {
    return this.has(name) ? this.text(name) : absent;
  }

  list(name: string): readonly unknown[] {
    const value = this.#values[name];
    if (!Array.isArray(value)) throw this.#wrong(name, "a list");
    return value;
  }

  texts(name: string): readonly string[] {
    const list = this.list(name);
    if (!list.every((item) => typeof item === "string")) throw this.#wrong(name, "an array of strings");
    return list;
  }

  names(name: string): readonly string[] {
    const texts = this.texts(name);
    if (texts.some((text) => text.length > MAX_NAME_LENGTH))
      throw this.#wrong(name, `an array of strings of at most ${MAX_NAME_LENGTH} characters`);
    return texts;
  }

  object(name: string): MessageFields {
    const value = this.#values[name];
    if (typeof value !== "object" || value === null || Array.isArray(value))
      throw this.#wrong(name, "an object");
    return new MessageFields(value as Record<string, unknown>, `${name} of ${this.#where}`);
  }

  #wrong(name: string, wanted: string): RaftLiteError {
    const problem = this.has(name) ? `must be ${wanted}` : `is missing: ${wanted}`;
    return badMessage(`field "${name}" of ${this.#where} ${problem}`);
  }
}

export function badMessage(message: string): RaftLiteError {
  return new RaftLiteError("bad-message", message, { status: 400 });
}

/** Parses a JSON object. Throws `bad-message` (400) for anything else. */
export function parseObject(text: string): MessageFields {
  const value = parseJson(text);
  if (value === undefined) throw badMessage(`the body is not JSON: ${jsonFault(text).message}`);
  return MessageFields.of(value, "the body");
}
