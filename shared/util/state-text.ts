import { fromBase64 } from "./base64.ts";
import { StateWriter } from "./state-writer.ts";

/**
 * A state in memory as text for the storage: JSON. What JSON lacks is written as an object with one field, whose name
 * begins with a dollar sign. The text is stored, so such a name must never get another meaning.
 *
 *     {"$undefined": true}  {"$number": "NaN"}  {"$bigint": "12"}
 *     {"$date": 0}  {"$bytes": "AAE="}  {"$set": [value, …]}  {"$map": [key, value, …]}
 *     {"$bare": {…}}        an object without a prototype
 *     {"$same": 3}          once more the object with number 3: all are counted from 0 in the order in which they begin
 *     {"$undefined": "deleted"}   a top-level field that the state no longer has; earlier releases read it as undefined
 *
 * A name in the state that begins with a dollar sign, or is `__proto__`, gets `$$` before it.
 */

/**
 * The state in parts, each written when it is asked for. The state must not change until the last part is there. Throws a
 * TypeError that names the place of the first value that would not come back as it was: a function, an object of a class,
 * a getter. `takesBuffers`: a Buffer is written too, and comes back as a Uint8Array. `deleted`: the top-level fields
 * to be marked as deleted.
 */
export function stateToText(
  state: unknown,
  takesBuffers = false,
  deleted: readonly string[] = [],
): Iterable<string> {
  return new StateWriter(takesBuffers, deleted).write(state);
}

/** What `stateToText` was given. An object that stands at two places of the state does so again. */
export function stateFromText(text: string): unknown {
  return new StateReader().read(JSON.parse(text));
}

/** The same, with the names of the fields that are marked as deleted. */
export function stateAndDeletedFromText(text: string): {
  readonly state: unknown;
  readonly deleted: ReadonlySet<string>;
} {
  const reader = new StateReader();
  return { state: reader.read(JSON.parse(text)), deleted: reader.deleted };
}

type StateFields = Record<string, unknown>;

/** Turns what JSON held back into the state. */
class StateReader {
  readonly deleted = new Set<string>();
  /** By their number. An object is here before its parts are read, because they may lead back to it. */
  readonly #objects: object[] = [];

  read(written: unknown): unknown {
    if (typeof written !== "object" || written === null) return written;
    if (Array.isArray(written)) return this.#readItems(written, this.#begin([]));
    const [name = ""] = Object.keys(written);
    if (!name.startsWith("$") || name.startsWith("$$")) return this.#readFields(written as StateFields, {});
    return this.#readSpecial(name, (written as StateFields)[name]);
  }

  #readSpecial(name: string, content: unknown): unknown {
    switch (name) {
      case "$undefined":
        return undefined;
      case "$number":
        return Number(content);
      case "$bigint":
        return BigInt(content as string);
      case "$same":
        return this.#objects[content as number];
      case "$date":
        return this.#begin(new Date((content as number | null) ?? Number.NaN));
      case "$bytes":
        return this.#begin(fromBase64(content as string) as Uint8Array);
      case "$bare":
        return this.#readFields(content as StateFields, Object.create(null));
      case "$set": {
        const members = this.#begin(new Set());
        for (const member of content as unknown[]) members.add(this.read(member));
        return members;
      }
      case "$map": {
        const pairs = this.#begin(new Map());
        const parts = content as unknown[];
        for (let at = 0; at < parts.length; at += 2)
          pairs.set(this.read(parts[at]), this.read(parts[at + 1]));
        return pairs;
      }
      default:
        throw new TypeError(`the stored state has a ${name}, which this release does not know`);
    }
  }

  #begin<Value extends object>(value: Value): Value {
    this.#objects.push(value);
    return value;
  }

  #readItems(written: readonly unknown[], items: unknown[]): unknown[] {
    for (const item of written) items.push(this.read(item));
    return items;
  }

  #readFields(written: StateFields, fields: StateFields): StateFields {
    this.#begin(fields);
    for (const name of Object.keys(written)) {
      const value = this.read(written[name]);
      if (value === undefined && (written[name] as StateFields).$undefined === "deleted")
        this.deleted.add(name.startsWith("$$") ? name.slice(2) : name);
      else if (!name.startsWith("$$")) fields[name] = value;
      // An assignment to `__proto__` would change the prototype.
      else
        Object.defineProperty(fields, name.slice(2), {
          value,
          writable: true,
          enumerable: true,
          configurable: true,
        });
    }
    return fields;
  }
}
