import type { LookupAddress, LookupOptions } from "node:dns";
import dns from "node:dns";
import type { LookupFunction } from "node:net";

/** How often a name that is in use is resolved again. */
const REFRESH_MS = 5_000;
/** An address is outdated once this many answers in a row lack it, because some name servers return only a few of many. */
const MAX_MISSES = 2;
const FORGOTTEN_MISSES = 100;

interface KnownAddress {
  /** The `#turns` of the last connection that tried it first. */
  turn: number;
  misses: number;
}

/** The addresses of one URL's host. Each new connection begins with another, so it gets past a node that hangs. */
export class NameAddresses {
  /** True if the name has several addresses of one family. One of each family is usually the same machine. */
  hasSeveral = false;
  readonly #name: string;
  readonly #known = new Map<string, KnownAddress>();
  #turns = 0;
  /** Infinite while an answer is pending, and for an IP address, which no connection resolves. */
  #refreshAt = Number.POSITIVE_INFINITY;
  #options: LookupOptions = {};

  constructor(name: string) {
    this.#name = name;
  }

  /** The `lookup` option of a connection. */
  readonly lookup: LookupFunction = (_name, options, callback) => {
    this.#options = options;
    this.#resolve((error, found) => {
      if (error) return callback(error, []);
      const turn = ++this.#turns;
      const addresses = [...Map.groupBy(found, ({ family }) => family).values()].flatMap((family) => {
        family.sort((a, b) => this.#known.get(a.address)!.turn - this.#known.get(b.address)!.turn);
        this.#known.get(family[0]!.address)!.turn = turn;
        return family;
      });
      if (options.all) callback(null, addresses);
      else callback(null, addresses[0]!.address, addresses[0]!.family);
    });
  };

  /** Whether the name no longer leads to `address`. Also resolves the name again, if that is due. */
  isOutdated(address: string | undefined): boolean {
    if (performance.now() >= this.#refreshAt) this.#resolve(() => undefined);
    return (this.#known.get(address ?? "")?.misses ?? 0) >= MAX_MISSES;
  }

  #resolve(callback: (error: NodeJS.ErrnoException | null, found: LookupAddress[]) => void): void {
    this.#refreshAt = Number.POSITIVE_INFINITY;
    dns.lookup(this.#name, { ...this.#options, all: true }, (error, found) => {
      this.#refreshAt = performance.now() + REFRESH_MS;
      if (!error) this.#record(found);
      callback(error, found);
    });
  }

  #record(found: readonly LookupAddress[]): void {
    for (const known of this.#known.values()) known.misses++;
    for (const { address } of found) this.#known.getOrInsert(address, { turn: 0, misses: 0 }).misses = 0;
    for (const [address, { misses }] of this.#known)
      if (misses >= FORGOTTEN_MISSES) this.#known.delete(address);
    this.hasSeveral = new Set(found.map(({ family }) => family)).size < found.length;
  }
}
