/** A copy of an argument or a result that shares nothing with the original. */
export interface ValueCopy {
  readonly value: unknown;
  /** Whether the value contains a Date, Map, Set, Uint8Array or bigint. */
  readonly isTyped: boolean;
}

/**
 * Deep-copies JSON values, undefined, all numbers, bigint, Date, Map, Set and Uint8Array. Other JavaScript objects are
 * converted as JSON would convert them, because programs rely on that: `toJSON` is called, a class instance becomes its
 * fields, and function fields are omitted.
 *
 * Throws a TypeError with the path of any other value, or of a value nested more than `deepest` levels. `name` names the
 * whole value in that message.
 */
export function copyValue(value: unknown, name: string, deepest: number): ValueCopy {
  const copier = new ValueCopier(name, deepest);
  return { value: copier.copy(value), isTyped: copier.isTyped };
}

/**
 * The nesting limit for arguments. Real arguments stay below it, and deeper nesting could overflow the stack of recursive
 * code.
 */
export const MAX_ARGUMENT_DEPTH = 100;

/** A placeholder for a copy in progress, used to detect cycles. */
const OPEN = Symbol();

class ValueCopier {
  isTyped = false;
  readonly #name: string;
  readonly #deepest: number;
  /** Maps originals to their copies, so that shared references are preserved. */
  #copies: Map<object, unknown> | undefined;
  /** The path to the value that is being copied: field names and array indexes. */
  readonly #path: (string | number)[] = [];

  constructor(name: string, deepest: number) {
    this.#name = name;
    this.#deepest = deepest;
  }

  copy(value: unknown): unknown {
    if (isCode(value)) throw this.#refusal(`a ${typeof value}`);
    if (typeof value === "bigint") this.isTyped = true;
    if (typeof value !== "object" || value === null) return value;
    this.#copies ??= new Map();
    const known = this.#copies.get(value);
    if (known === OPEN) throw this.#refusal("an object that contains itself");
    if (known !== undefined) return known;
    if (this.#path.length >= this.#deepest) throw new TypeError(`${this.#name} is nested too deeply`);
    this.#copies.set(value, OPEN);
    const copy = this.#copyObject(value);
    this.#copies.set(value, copy);
    return copy;
  }

  #copyAt(step: string | number, value: unknown): unknown {
    this.#path.push(step);
    const copy = this.copy(value);
    this.#path.pop();
    return copy;
  }

  #copyObject(value: object): unknown {
    // Use Uint8Array's `slice`, because a Buffer's own `slice` shares memory instead of copying.
    if (value instanceof Uint8Array) return this.#typed(Uint8Array.prototype.slice.call(value));
    const { toJSON } = value as { readonly toJSON?: unknown };
    if (value instanceof Date && toJSON === Date.prototype.toJSON)
      return this.#typed(new Date(value.getTime()));
    if (typeof toJSON === "function") return throughJson(value);
    if (Array.isArray(value))
      return Array.from(value, (item, at) => (isCode(item) ? null : this.#copyAt(at, item)));
    if (value instanceof Map || value instanceof Set) {
      const parts = Array.from(value as Iterable<unknown>, (part, at) => this.#copyAt(at, part));
      return this.#typed(value instanceof Map ? new Map(parts as [unknown, unknown][]) : new Set(parts));
    }
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if (kind === "Object" || kind === "Error") return this.#copyFields(value);
    if (kind === "String" || kind === "Number" || kind === "Boolean") return value.valueOf();
    // Reject values such as a RegExp, an ArrayBuffer or an iterator, whose content is not held in fields.
    if (ArrayBuffer.isView(value) || Object.keys(value).length === 0)
      throw this.#refusal(`an object of class ${kind}`);
    return this.#copyFields(value);
  }

  #copyFields(value: object): object {
    const fields: Record<string, unknown> = {};
    for (const name of Object.keys(value)) {
      const field = (value as Record<string, unknown>)[name];
      if (isCode(field)) continue;
      const copy = this.#copyAt(name, field);
      if (name !== "__proto__") fields[name] = copy;
      // Use `defineProperty`, because assigning to `__proto__` would change the prototype.
      else
        Object.defineProperty(fields, name, {
          value: copy,
          writable: true,
          enumerable: true,
          configurable: true,
        });
    }
    return fields;
  }

  #typed(copy: object): object {
    this.isTyped = true;
    return copy;
  }

  #refusal(what: string): TypeError {
    const place = this.#path.map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`)).join("");
    return new TypeError(`${this.#name} ${place === "" ? "is" : `has at ${place}`} ${what}`);
  }
}

function isCode(value: unknown): boolean {
  return typeof value === "function" || typeof value === "symbol";
}

function throughJson(value: object): unknown {
  const json = JSON.stringify(value) as string | undefined;
  return json === undefined ? undefined : JSON.parse(json);
}
