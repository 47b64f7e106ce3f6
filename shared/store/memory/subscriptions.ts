import { PrefixMap } from "../keys/prefix-map.ts";

/** Called when a key may have changed. */
export type Wake = () => void;

/**
 * Functions to call when keys change. A change costs one look-up for its key, and one for each length of the subscribed
 * prefixes. Subscriptions to other keys cost nothing.
 */
export class Subscriptions {
  readonly #ofKeys = new Map<string, Set<Wake>>();
  readonly #ofPrefixes = new PrefixMap<Set<Wake>>();

  get isEmpty(): boolean {
    return this.#ofKeys.size === 0 && this.#ofPrefixes.isEmpty;
  }

  /** Subscribes to one key. Returns a function that ends the subscription. */
  toKey(key: string, wake: Wake): () => void {
    return subscribe(this.#ofKeys, key, wake);
  }

  /** Like `toKey`, for all keys that begin with `prefix`, which may be empty. */
  toPrefix(prefix: string, wake: Wake): () => void {
    return subscribe(this.#ofPrefixes, prefix, wake);
  }

  notifyAll(): void {
    for (const wakes of [...this.#ofKeys.values()]) wakeAll(wakes);
    for (const [, wakes] of [...this.#ofPrefixes.entries()]) wakeAll(wakes);
  }

  /** Wakes the subscribers to this key and to its prefixes. */
  notify(key: string): void {
    const own = this.#ofKeys.get(key);
    if (own !== undefined) wakeAll(own);
    this.#ofPrefixes.visit(key, wakeAll);
  }

  /**
   * Wakes the subscribers affected by one entry's prefix deletions. `hasChanged` reports whether the deletions changed the
   * key `name`, or any key under the prefix `name`.
   */
  notifyUnder(deleted: readonly string[], hasChanged: (name: string, isPrefix: boolean) => boolean): void {
    const prefixes = new PrefixMap<true>();
    for (const prefix of deleted) {
      this.#ofPrefixes.visit(prefix, wakeAll);
      prefixes.set(prefix, true);
    }
    // Now wake the subscribers below the deleted prefixes, in one pass for all prefixes. The loops run over copies, because
    // a woken subscriber may subscribe or unsubscribe.
    for (const [key, wakes] of [...this.#ofKeys]) {
      if (prefixes.hasPrefixOf(key) && hasChanged(key, false)) wakeAll(wakes);
    }
    for (const [prefix, wakes] of [...this.#ofPrefixes.entries()]) {
      const isWoken = prefixes.get(prefix) === true;
      if (!isWoken && prefixes.hasPrefixOf(prefix) && hasChanged(prefix, true)) wakeAll(wakes);
    }
  }
}

type ByName = Pick<Map<string, Set<Wake>>, "get"> & {
  set(name: string, wakes: Set<Wake>): unknown;
  delete(name: string): unknown;
};

/**
 * Adds a subscription, and returns a function that ends it. `wake` is wrapped in a new function, because the Set would
 * otherwise merge two subscriptions with the same callback, and ending one would end both.
 */
function subscribe(all: ByName, name: string, wake: Wake): () => void {
  const own = () => wake();
  const known = all.get(name);
  if (known) known.add(own);
  else all.set(name, new Set([own]));
  return () => {
    const wakes = all.get(name);
    if (wakes?.delete(own) && wakes.size === 0) all.delete(name);
  };
}

/**
 * Calls each subscriber. A callback may subscribe or unsubscribe, so the loop runs over a copy. A subscription added
 * meanwhile is therefore first woken by the next change.
 */
function wakeAll(wakes: ReadonlySet<Wake>): void {
  for (const wake of [...wakes]) wake();
}
