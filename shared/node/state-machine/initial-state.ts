import { RaftLiteError } from "../../errors.ts";

/**
 * A state from `initial` that shares no object with any other. The objects that two calls of `initial` have in common are
 * the program's constants, and are copied. All others stay as they are, because a closure or a private field may refer
 * to them.
 *
 * Only the program can copy an object of a class, and what private fields and closures hold: `recode` does so with its
 * `encode` and `decode`. Without it a constant of a class throws `bad-definition`, unless it is frozen.
 */
export function unsharedState<State>(
  initial: () => State,
  recode: ((state: State) => State) | undefined,
): State {
  const copier = new ConstantCopier(objectsIn(initial()));
  const state = copier.unshare(initial()) as State;
  const { uncopied, mayHideConstants } = copier;
  if (recode !== undefined && (uncopied !== null || mayHideConstants)) return recode(state);
  if (uncopied === null) return state;
  const message =
    `initial returns a shared object that cannot be copied, in an object of class ${uncopied.constructor?.name}: ` +
    "make it inside initial, or give encode and decode";
  throw new RaftLiteError("bad-definition", message, { status: 400 });
}

function objectsIn(state: unknown): ReadonlySet<unknown> {
  const found = new Set(isObject(state) ? [state] : []);
  // The loop also visits what it adds.
  for (const object of found) {
    const fields = fieldsOf(object).map(([, { value }]) => value);
    const members = object instanceof Map ? [...object].flat() : object instanceof Set ? [...object] : [];
    for (const part of [...fields, ...members]) if (isObject(part)) found.add(part);
  }
  return found;
}

class ConstantCopier {
  /** An object that is still shared, or holds one that is. */
  uncopied: object | null = null;
  /** The state has a function, or an object of a class. */
  mayHideConstants = false;
  readonly #constants: ReadonlySet<unknown>;
  /** An object that stands at two places does so afterwards too. */
  readonly #done = new Map<object, object>();

  constructor(constants: ReadonlySet<unknown>) {
    this.#constants = constants;
  }

  unshare(value: unknown): unknown {
    if (typeof value === "function") this.mayHideConstants = true;
    if (!isObject(value)) return value;
    const done = this.#done.get(value);
    if (done !== undefined) return done;
    const isConstant = this.#constants.has(value);
    // The fields of a frozen object can be replaced only in a copy.
    const isFrozen = Object.isFrozen(value);
    const blank = blankCopy(value);
    if (blank === null) this.mayHideConstants = true;
    const own = ((isConstant || isFrozen) && blank) || value;
    this.#done.set(value, own);
    if (isConstant && own === value && !isFrozen) this.uncopied = value;
    else this.#fill(own, value);
    return own;
  }

  #fill(own: object, original: object): void {
    for (const [name, field] of fieldsOf(original)) {
      const value = this.unshare(field.value);
      if (own === original && Object.is(value, field.value)) continue;
      const configurable = !(Array.isArray(own) && name === "length");
      const copy = "value" in field ? { ...field, value, writable: true, configurable } : field;
      if (!Reflect.defineProperty(own, name, copy)) this.uncopied = own;
    }
    if (original instanceof Map && own instanceof Map) {
      const pairs = Array.from(original, ([key, value]) => [this.unshare(key), this.unshare(value)]);
      if (own === original && pairs.every(([key, value]) => own.has(key) && own.get(key) === value)) return;
      own.clear();
      for (const [key, value] of pairs) own.set(key, value);
    } else if (original instanceof Set && own instanceof Set) {
      const members = Array.from(original, (member) => this.unshare(member));
      if (own === original && members.every((member) => own.has(member))) return;
      own.clear();
      for (const member of members) own.add(member);
    }
  }
}

/** An object of the same kind, without the parts that `#fill` adds. null: it is of the program's own class. */
function blankCopy(value: object): object | null {
  // Not `value.slice()`, which for a Buffer shares the memory.
  if (ArrayBuffer.isView(value) && !(value instanceof DataView))
    return Uint8Array.prototype.slice.call(value);
  const prototype = Object.getPrototypeOf(value);
  switch (prototype) {
    case null:
    case Object.prototype:
      return Object.create(prototype);
    case Array.prototype:
      return [];
    case Map.prototype:
      return new Map();
    case Set.prototype:
      return new Set();
    case Date.prototype:
      return new Date((value as Date).getTime());
    case RegExp.prototype:
      return new RegExp(value as RegExp);
    case ArrayBuffer.prototype:
      return (value as ArrayBuffer).slice(0);
    default:
      return null;
  }
}

/** Calls no getter. */
function fieldsOf(object: object): [string | symbol, PropertyDescriptor][] {
  if (ArrayBuffer.isView(object) || object instanceof RegExp) return [];
  return Reflect.ownKeys(object).map((name) => [name, Object.getOwnPropertyDescriptor(object, name)!]);
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
