import { RaftLiteError } from "../errors.ts";
import { warn } from "../text/warn.ts";
import { NativeDate, prototypeOf } from "../util/prototype-of.ts";

/**
 * Returns a function that creates a fresh state from `initial`. If `initial` returns module-level constants, as in `() => ({
 * items: DEFAULTS })`, all nodes in the process would mutate the same objects. So `initial` is called twice, and objects
 * that appear in both results count as constants. Constants of plain data are copied. Other objects are left alone, because
 * a closure or a private field may refer to them.
 *
 * A constant that is a class instance cannot be copied, so the function throws `bad-definition`, unless the instance is
 * deeply frozen. A frozen constant that is not plain data is not copied either, and causes one warning. A handler may rely on
 * `===` with such a constant, because no built-in snapshot can hold it and replace it by a copy. Only the program can copy
 * these constants and the contents of private fields and closures: `recode` does so with its `encode` and `decode`.
 * `onFrozen` is called if a frozen constant was not copied.
 */
export function initialStateMaker<State>(
  initial: () => State,
  recode: ((state: State) => State) | undefined,
  onFrozen: () => void,
): () => State {
  let hasWarned = false;
  return () => {
    const constants = objectsIn(initial());
    const root = initial();
    const copier = new ConstantCopier(constants, root);
    const state = copier.unshare(root) as State;
    if (copier.keptFrozen) onFrozen();
    if (recode !== undefined && (copier.sharedConstant !== null || copier.mayHideConstants)) {
      try {
        return recode(state);
      } catch {
        // Fall back to the state without the round trip through `encode` and `decode`. A correct `encode` may throw on the
        // initial state, if it relies on a field that only the first command sets.
      }
    }
    if (copier.sharedInstance !== null) throw sharedInstanceError(copier.sharedInstance);
    if (copier.sharedConstant !== null && !hasWarned) {
      hasWarned = true;
      warn(
        "initial returns a constant that cannot be copied. " +
          "It is shared by all nodes and groups of this process, and must not be changed. " +
          "If a handler changes it, replayed commands can be lost: create it inside initial",
      );
    }
    return state;
  };
}

function sharedInstanceError(instance: object): RaftLiteError {
  const name = instance.constructor?.name || "its class";
  const message =
    `initial returns an instance of ${name} that all nodes and groups of this process would share: ` +
    "create it inside initial, with `new`. The stored data is kept";
  return new RaftLiteError("bad-definition", message, { status: 400 });
}

/** Whether an object is or holds a function, an accessor, a symbol, a regular expression or an object of a class. */
function holdsCode(value: object): boolean {
  return [...objectsIn(value)].some(
    (object) =>
      object instanceof RegExp ||
      isClassInstance(object) ||
      fieldsOf(object).some(([, field]) => !("value" in field)) ||
      partsOf(object).some((part) => typeof part === "function" || typeof part === "symbol"),
  );
}

/** Whether `object` is a class instance that a handler could change, directly or in one of its parts. */
function isChangeableInstance(object: object): boolean {
  return isClassInstance(object) && ![...objectsIn(object)].every(Object.isFrozen);
}

/** Whether `object` is a frozen class instance. Such an instance cannot be changed, so sharing it needs no warning. */
function isFrozenInstance(object: object): boolean {
  return Object.isFrozen(object) && isClassInstance(object);
}

function isClassInstance(object: object): boolean {
  return blankCopy(object) === null;
}

function partsOf(object: object): unknown[] {
  const members = object instanceof Map ? [...object].flat() : object instanceof Set ? [...object] : [];
  return [...fieldsOf(object).map(([, { value }]) => value), ...members];
}

function objectsIn(state: unknown): ReadonlySet<object> {
  const found = new Set<object>(isObject(state) ? [state] : []);
  // Iterating a Set also visits the objects added during the loop, so nested objects are found too.
  for (const object of found) for (const part of partsOf(object)) if (isObject(part)) found.add(part);
  return found;
}

class ConstantCopier {
  /** A constant that was not copied, and needs a warning. */
  sharedConstant: object | null = null;
  /** A class instance among the constants that a handler could change. */
  sharedInstance: object | null = null;
  /** True if a frozen constant was not copied. */
  keptFrozen = false;
  /** True if the state contains a function or a class instance, whose closure or private fields may refer to constants. */
  mayHideConstants = false;
  readonly #constants: ReadonlySet<unknown>;
  readonly #root: unknown;
  /** Maps each visited object to its replacement, so that shared references stay shared. */
  readonly #done = new Map<object, object>();

  constructor(constants: ReadonlySet<unknown>, root: unknown) {
    this.#constants = constants;
    this.#root = root;
  }

  unshare(value: unknown): unknown {
    if (typeof value === "function") this.mayHideConstants = true;
    if (!isObject(value)) return value;
    const done = this.#done.get(value);
    if (done !== undefined) return done;
    const isConstant = this.#constants.has(value);
    // A frozen object is copied even if it is not a constant, because constants in its fields could not be replaced in
    // place.
    const isFrozen = Object.isFrozen(value);
    const blank = blankCopy(value);
    if (blank === null) this.mayHideConstants = true;
    // A constant is not copied if it is a class instance, or if it is frozen and holds more than plain data. A frozen root
    // is copied anyway, because commands must be able to change the state.
    const keepsIdentity =
      isConstant && (blank === null || (isFrozen && value !== this.#root && holdsCode(value)));
    const isCopied = blank !== null && !keepsIdentity && (isConstant || isFrozen);
    const own = isCopied ? blank : value;
    this.#done.set(value, own);
    if (keepsIdentity && isFrozen) this.keptFrozen = true;
    if (!keepsIdentity) this.#fill(own, value);
    else {
      const parts = [...objectsIn(value)];
      if (!parts.every(isFrozenInstance)) this.sharedConstant ??= value;
      this.sharedInstance ??= parts.find(isChangeableInstance) ?? null;
    }
    return own;
  }

  #fill(own: object, original: object): void {
    for (const [name, field] of fieldsOf(original)) {
      const value = this.unshare(field.value);
      if (own === original && Object.is(value, field.value)) continue;
      const configurable = !(Array.isArray(own) && name === "length");
      const copy = "value" in field ? { ...field, value, writable: true, configurable } : field;
      // If redefining the field fails, set only its value, which a sealed object still allows. If that fails too, as in a
      // frozen class instance, the field keeps its shared constant, which is recorded for the warning.
      if (!Reflect.defineProperty(own, name, copy) && !Reflect.defineProperty(own, name, { value }))
        this.sharedConstant ??= [...objectsIn(field.value)].find((part) => this.#constants.has(part)) ?? null;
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

/** Returns an empty object of the same kind for `#fill`, or null for an instance of the program's own class. */
function blankCopy(value: object): object | null {
  // Use Uint8Array's `slice` to copy the bytes, because a Buffer's own `slice` shares the memory.
  if (ArrayBuffer.isView(value) && !(value instanceof DataView))
    return Uint8Array.prototype.slice.call(value);
  const prototype = prototypeOf(value);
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
    case NativeDate.prototype:
      return new Date((value as Date).getTime());
    case RegExp.prototype:
      return new RegExp(value as RegExp);
    case ArrayBuffer.prototype:
      return (value as ArrayBuffer).slice(0);
    default:
      return null;
  }
}

/** Returns the object's own property descriptors, without calling getters. */
function fieldsOf(object: object): [string | symbol, PropertyDescriptor][] {
  if (ArrayBuffer.isView(object) || object instanceof RegExp) return [];
  return Reflect.ownKeys(object).map((name) => [name, Object.getOwnPropertyDescriptor(object, name)!]);
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
