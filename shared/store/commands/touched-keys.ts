import { RaftLiteError } from "../../errors.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { ALL_KEYS } from "./command-format.ts";
import { formatOf } from "./formats.ts";

/**
 * The keys that a list of commands may change, found without applying them. The methods return the index of the last command
 * that may change a key or prefix, or 0 if there is none.
 */
export class TouchedKeys {
  readonly #keys = new Map<string, number>();
  /** The prefixes of recursive deletions. */
  readonly #prefixes = new Map<string, number>();

  /** `commands` must be in the order of the log. */
  constructor(commands: Iterable<LogEntry>) {
    for (const { index, data } of commands) this.#add(index, data.schema, data.bytes);
  }

  #add(index: number, schema: number, bytes: Uint8Array): void {
    try {
      // A command of an unknown schema may change any key.
      for (const { key, isPrefix } of formatOf(schema)?.touchedKeys(bytes) ?? ALL_KEYS)
        (isPrefix ? this.#prefixes : this.#keys).set(key, index);
    } catch (error) {
      // A malformed command changes nothing: it is refused when it is applied. After any other error, any key may change.
      if (!(error instanceof RaftLiteError)) this.#prefixes.set("", index);
    }
  }

  lastTo(key: string): number {
    let last = this.#keys.get(key) ?? 0;
    for (const [prefix, index] of this.#prefixes) if (key.startsWith(prefix)) last = Math.max(last, index);
    return last;
  }

  lastUnder(prefix: string): number {
    let last = this.lastTo(prefix);
    for (const keys of [this.#keys, this.#prefixes]) {
      for (const [key, index] of keys) if (key.startsWith(prefix)) last = Math.max(last, index);
    }
    return last;
  }
}
