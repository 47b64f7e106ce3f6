/** A copy of an argument or a result that shares nothing with the original. */
export interface ValueCopy {
  readonly value: unknown;
  /** It holds a Date, Map, Set, Uint8Array or bigint. */
  readonly isTyped: boolean;
}

/**
 * Copies JSON values, undefined, all numbers, bigint, Date, Map, Set and Uint8Array as they are. Programs rely on what JSON
 * makes of their own objects, so that is kept: `toJSON` is called, an object of a class becomes its fields, and a field
 * that is a function is omitted.
 *
 * Throws a TypeError that names the place of any other value, and of one more than `deepest` levels down. `name` is what
 * the message calls the whole value.
 */
export function copyValue(value: unknown, name: string, deepest: number): ValueCopy {
  const copier = new ValueCopier(name, deepest);
  return { value: copier.copy(value), isTyped: copier.isTyped };
}

/** No argument is so deep, and a deeper one could overflow the stack of code that walks through it. */
export const MAX_ARGUMENT_DEPTH = 100;

/** Stands for the copy of an object whose parts are being copied. */
const OPEN = Symbol();

class ValueCopier {
  isTyped = false;
  readonly #name: string;
  readonly #deepest: number;
  /** An object that stands at two places does so in the copy too. */
  #copies: Map<object, unknown> | undefined;
  /** The way to the value that is being copied: names of fields, and positions. */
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
    // Not `value.slice()`, which for a Buffer shares the memory.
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
    // The content of a RegExp, an ArrayBuffer or an iterator is in no field.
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
      // An assignment would change the prototype.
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
