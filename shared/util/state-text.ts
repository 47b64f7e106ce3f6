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
 * Serialises a state lazily, in parts. The state must not change until the last part has been read. Throws a TypeError with
 * the path of the first value that would not survive a round trip: a function, a class instance or a getter. With
 * `takesBuffers`, a Buffer is accepted and is read back as a Uint8Array. `deleted` lists the top-level fields to mark as
 * deleted.
 */
export function stateToText(
  state: unknown,
  takesBuffers = false,
  deleted: readonly string[] = [],
): Iterable<string> {
  return new StateWriter(takesBuffers, deleted).write(state);
}

/** The inverse of `stateToText`. Shared references within the state are preserved. */
export function stateFromText(text: string): unknown {
  return new StateReader().read(JSON.parse(text));
}

/** Like `stateFromText`, and also returns the names of the fields that are marked as deleted. */
export function stateAndDeletedFromText(text: string): {
  readonly state: unknown;
  readonly deleted: ReadonlySet<string>;
} {
  const reader = new StateReader();
  return { state: reader.read(JSON.parse(text)), deleted: reader.deleted };
}

type StateFields = Record<string, unknown>;

/** Rebuilds a state from its parsed JSON. */
class StateReader {
  readonly deleted = new Set<string>();
  /**
   * The JavaScript objects read so far, by their `$same` number. Each is added before its contents are read, because they
   * may refer back to it.
   */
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
        throw new TypeError(`the stored state has a ${name}, which this release does not support`);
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
      // Use `defineProperty`, because assigning to `__proto__` would change the prototype.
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
