import type { LookupAddress } from "node:dns";
import dns from "node:dns";
import type { LookupFunction } from "node:net";

/**
 * Keeps slow DNS lookups from delaying the node. Lookups run in the thread pool that also syncs the disk, two at a time, and
 * cannot be cancelled. A lookup for a machine that is gone may hold its thread for ten seconds. So each name has at most one
 * lookup under way, RPCs use the last result meanwhile, and names that fail share one thread.
 */

/** Resolves a name to its addresses, at least one. */
export type Resolve = (name: string) => Promise<readonly LookupAddress[]>;

/** The limit on concurrent lookups, which equals libuv's own. */
const MAX_LOOKUPS = 2;
const MAX_FAILING_LOOKUPS = 1;
/** How long a result is cached. A failure is cached at least as long as its lookup took. */
const FRESH_MS = 1_000;

type LookupCallback = (error: Error | null, addresses: readonly LookupAddress[]) => void;

interface CachedName {
  readonly text: string;
  /** The addresses that were found last. They are kept after a failure: the resolver may be down while the peer is up. */
  addresses: readonly LookupAddress[];
  /** The error of the last lookup. */
  error: Error | null;
  freshUntil: number;
  isPending: boolean;
  readonly asked: LookupCallback[];
}

/** @internal for tests */
export class NameLookup {
  readonly #resolve: Resolve;
  readonly #now: () => number;
  readonly #names = new Map<string, CachedName>();
  /** The names whose lookup is queued. `#underWay` has those whose lookup is running. */
  readonly #waiting: CachedName[] = [];
  readonly #underWay = new Set<CachedName>();

  constructor(resolve: Resolve, now: () => number = () => performance.now()) {
    this.#resolve = resolve;
    this.#now = now;
  }

  /** The function to pass as a socket's `lookup` option. */
  readonly lookup: LookupFunction = (text, options, done) => {
    const answer: LookupCallback = (error, addresses) => {
      const [first] = addresses;
      if (first === undefined) done(error as NodeJS.ErrnoException, "", 0);
      else if (options.all) done(null, [...addresses]);
      else done(null, first.address, first.family);
    };
    const name = this.#refreshed(text);
    if (name.addresses.length === 0 && name.isPending) name.asked.push(answer);
    // The callback is deferred, because a socket expects it only after `connect` has returned.
    else queueMicrotask(() => answer(name.error, name.addresses));
  };

  /** Returns the addresses that were found last, without waiting. If they are old, a lookup begins in the background. */
  knownAddresses(text: string): readonly LookupAddress[] {
    return this.#refreshed(text).addresses;
  }

  #refreshed(text: string): CachedName {
    const name = this.#names.getOrInsertComputed(text, (): CachedName => {
      return { text, addresses: [], error: null, freshUntil: 0, isPending: false, asked: [] };
    });
    if (!name.isPending && this.#now() >= name.freshUntil) this.#begin(name);
    return name;
  }

  /** Whether an RPC to `host` fails, or waits, because no address of that name is known. */
  isUnresolved(host: string): boolean {
    return this.#names.get(host)?.addresses.length === 0;
  }

  #begin(name: CachedName): void {
    name.isPending = true;
    this.#waiting.push(name);
    this.#next();
  }

  #next(): void {
    while (this.#underWay.size < MAX_LOOKUPS) {
      const failing = [...this.#underWay].filter(({ error }) => error !== null).length;
      const at = this.#waiting.findIndex(({ error }) => error === null || failing < MAX_FAILING_LOOKUPS);
      const [name] = at < 0 ? [] : this.#waiting.splice(at, 1);
      if (name === undefined) return;
      void this.#runLookup(name);
    }
  }

  async #runLookup(name: CachedName): Promise<void> {
    this.#underWay.add(name);
    const begunAt = this.#now();
    let pauseMs = FRESH_MS;
    try {
      name.addresses = await this.#resolve(name.text);
      name.error = null;
    } catch (error) {
      name.error = error as Error;
      pauseMs = Math.max(FRESH_MS, this.#now() - begunAt);
    }
    name.freshUntil = this.#now() + pauseMs;
    name.isPending = false;
    this.#underWay.delete(name);
    for (const answer of name.asked.splice(0)) answer(name.error, name.addresses);
    this.#next();
  }
}

/** Shared by all nodes in this process, because they share its thread pool. */
export const peerNames = new NameLookup(
  (name) =>
    new Promise((resolve, reject) => {
      // `dns.lookup` is read each time, because a program may replace it with its own resolver.
      dns.lookup(name, { all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
    }),
);
