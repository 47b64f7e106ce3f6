import { NativeDate, prototypeOf } from "./prototype-of.ts";

/** The nesting limit for a state. Reading a deeper state back could overflow the stack, which is smaller on some machines. */
const MAX_STATE_DEPTH = 500;
/** The size of one part of the output. Writing a part takes a few milliseconds. */
const PART_CHARACTERS = 64 << 10;

/** A container that is being serialised. `start` and `end` are its opening and closing text. */
interface OpenObject {
  readonly start: string;
  readonly end: string;
  /** Writes the next piece of the content. Returns false if nothing is left. */
  readonly writeNext: () => boolean;
  /** The path segment of the last written piece, for error messages. */
  readonly place: () => string;
}

/**
 * Serialises a state in the format of state-text.ts. Uses an explicit stack instead of recursion, so that it can pause
 * anywhere.
 */
export class StateWriter {
  readonly #numbers = new Map<object, number>();
  readonly #open: OpenObject[] = [];
  readonly #takesBuffers: boolean;
  readonly #deleted: readonly string[];
  readonly #maxDepth: number;
  #text = "";

  constructor(takesBuffers: boolean, deleted: readonly string[], maxDepth = MAX_STATE_DEPTH) {
    this.#maxDepth = maxDepth;
    this.#deleted = deleted;
    this.#takesBuffers = takesBuffers;
  }

  *write(state: unknown): Generator<string, void> {
    this.#writeValue(state);
    for (let open = this.#open.at(-1); open !== undefined; open = this.#open.at(-1)) {
      if (!open.writeNext()) {
        this.#text += open.end;
        this.#open.pop();
      }
      if (this.#text.length < PART_CHARACTERS) continue;
      yield this.#text;
      this.#text = "";
    }
    yield this.#text;
  }

  /** Writes a simple value completely, or starts a container and pushes it onto the stack. */
  #writeValue(value: unknown): void {
    const content =
      typeof value === "object" && value !== null ? this.#contentOf(value) : this.#textOf(value);
    if (typeof content === "string") {
      this.#text += content;
      return;
    }
    this.#text += content.start;
    this.#open.push(content);
  }

  #textOf(value: unknown): string {
    switch (typeof value) {
      case "string":
        return JSON.stringify(value);
      case "number":
        if (Object.is(value, -0)) return '{"$number":"-0"}';
        return Number.isFinite(value) ? String(value) : `{"$number":"${value}"}`;
      case "undefined":
        return '{"$undefined":true}';
      case "bigint":
        return `{"$bigint":"${value}"}`;
      case "boolean":
      case "object":
        return String(value);
      case "function":
      case "symbol":
        throw this.#refusal(`a ${typeof value}`);
    }
  }

  #contentOf(value: object): OpenObject | string {
    const number = this.#numbers.get(value);
    if (number !== undefined) return `{"$same":${number}}`;
    this.#numbers.set(value, this.#numbers.size);
    if (this.#open.length > this.#maxDepth) throw this.#refusal(`more than ${this.#maxDepth} levels deep`);
    const isBytes = this.#takesBuffers && value instanceof Uint8Array;
    // Compare the exact prototype, because an instance of a subclass would be read back as an instance of its base class.
    switch (isBytes ? Uint8Array.prototype : prototypeOf(value)) {
      case Object.prototype:
        return this.#fieldsOf(value, "{", "}");
      case null:
        return this.#fieldsOf(value, '{"$bare":{', "}}");
      case Array.prototype:
        return this.#itemsOf(value as readonly unknown[]);
      case Map.prototype:
        return this.#pairsOf(value as ReadonlyMap<unknown, unknown>);
      case Set.prototype:
        return this.#membersOf(value as ReadonlySet<unknown>);
      case NativeDate.prototype:
        return `{"$date":${JSON.stringify((value as Date).getTime())}}`;
      case Uint8Array.prototype:
        return `{"$bytes":"${(value as Uint8Array).toBase64()}"}`;
      default:
        throw this.#refusal(`an object of class ${value.constructor?.name}`);
    }
  }

  #fieldsOf(value: object, start: string, end: string): OpenObject {
    if (Object.getOwnPropertySymbols(value).length > 0)
      throw this.#refusal("an object with a symbol as a name");
    const names = this.#open.length === 0 ? [...Object.keys(value), ...this.#deleted] : Object.keys(value);
    let at = 0;
    const writeNext = () => {
      const name = names[at];
      if (name === undefined) return false;
      const field = Object.getOwnPropertyDescriptor(value, name);
      if (field?.get !== undefined) throw this.#refusal(`an object with a getter, ${name}`);
      const written = name.startsWith("$") || name === "__proto__" ? `$$${name}` : name;
      this.#text += `${at === 0 ? "" : ","}${JSON.stringify(written)}:`;
      at++;
      if (field === undefined) this.#text += '{"$undefined":"deleted"}';
      else this.#writeValue(field.value);
      return true;
    };
    return { start, end, writeNext, place: () => (at === 0 ? "" : `.${names[at - 1]}`) };
  }

  #itemsOf(value: readonly unknown[]): OpenObject {
    const names = Object.keys(value);
    // Reject an array with holes or named properties. The number of keys is not enough, because a named property can make up
    // for a hole. Named properties are listed after all indexes, so the last key reveals them.
    if (names.length !== value.length || (names.length > 0 && names.at(-1) !== String(value.length - 1)))
      throw this.#refusal("an array with holes or with names");
    let at = 0;
    const writeNext = () => {
      if (at === value.length) return false;
      if (at > 0) this.#text += ",";
      this.#writeValue(value[at++]);
      return true;
    };
    return { start: "[", end: "]", writeNext, place: () => `[${at - 1}]` };
  }

  #membersOf(value: ReadonlySet<unknown>): OpenObject {
    const members = value.values();
    let count = 0;
    const writeNext = () => {
      const next = members.next();
      if (next.done) return false;
      if (count++ > 0) this.#text += ",";
      this.#writeValue(next.value);
      return true;
    };
    return { start: '{"$set":[', end: "]}", writeNext, place: () => ` (member ${count} of the set)` };
  }

  #pairsOf(value: ReadonlyMap<unknown, unknown>): OpenObject {
    const pairs = value.entries();
    let count = 0;
    let pair: readonly unknown[] = [];
    let isAtKey = false;
    const writeNext = () => {
      if (isAtKey) {
        isAtKey = false;
        this.#text += ",";
        this.#writeValue(pair[1]);
        return true;
      }
      const next = pairs.next();
      if (next.done) return false;
      if (count++ > 0) this.#text += ",";
      pair = next.value;
      isAtKey = true;
      this.#writeValue(pair[0]);
      return true;
    };
    const place = () => (isAtKey ? ` (key ${count} of the map)` : `.get(${nameOf(pair[0])})`);
    return { start: '{"$map":[', end: "]}", writeNext, place };
  }

  #refusal(what: string): TypeError {
    return new TypeError(`state${this.#open.map(({ place }) => place()).join("")} is ${what}`);
  }
}

function nameOf(key: unknown): string {
  return typeof key === "object" || typeof key === "function" ? "…" : JSON.stringify(String(key));
}
