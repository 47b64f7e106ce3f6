import { createHash } from "node:crypto";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { SqliteStorage } from "../../shared/storage/sqlite.ts";
import type { MemberClass, Product } from "./product.ts";
import { Meter, meteredStorage } from "./storage.ts";
import { after, hasPendingTimeouts, sleep } from "./time.ts";

/** The one-way delay between two Durable Objects, or between one and the Worker. */
const HOP_MS = 35;
/** Cloudflare removes an idle Durable Object from memory after 10 seconds. */
const EVICTION_MS = 15_000;

type Methods = Readonly<Record<string, (...args: unknown[]) => Promise<unknown>>>;

/** What survives an eviction. */
interface Stored {
  readonly database: SqliteStorage;
  readonly values: Map<string, unknown>;
  alarm: number | null;
}

interface Instance {
  readonly methods: Methods;
  /** The work that `blockConcurrencyWhile` was given. Events wait for it. */
  readonly gates: Set<Promise<unknown>>;
}

/** Runs the members of Raft Lite's groups in virtual time, with the storage, alarms and evictions of Durable Objects. */
export class VirtualDurableObjects {
  readonly meter: Meter = new Meter();
  readonly getByName: (name: string) => unknown;
  readonly #product: Product;
  readonly #Member: MemberClass;
  readonly #stored = new Map<string, Stored>();
  readonly #instances = new Map<string, Instance>();
  readonly #env = {
    RAFT_GROUPS: {
      idFromName: idOf,
      getByName: (name: string): object =>
        new Proxy({}, { get: (_, method: string) => this.#call.bind(this, name, method) }),
    },
  };

  constructor(product: Product, machine: object) {
    const groups = product.createRaftGroups(Object, { env: this.#env, machine });
    this.#product = product;
    this.#Member = groups.Member;
    this.getByName = (name) => groups.getByName(name);
  }

  /** Waits until the platform has evicted all members. The groups must get no requests meanwhile. */
  async evict(): Promise<void> {
    await sleep(EVICTION_MS);
    if (hasPendingTimeouts()) throw new Error("a pending timer keeps a Durable Object in memory");
    this.#instances.clear();
  }

  async #call(name: string, method: string, ...args: unknown[]): Promise<unknown> {
    const sent = method === "fetch" ? args : structuredClone(args);
    await sleep(HOP_MS);
    const result = await this.#deliver(name, method, sent);
    await sleep(HOP_MS);
    if (method === "exchange")
      this.meter.bytesSent +=
        (sent[0] as ExchangeBody).length + ((result as TransportReply)?.body.length ?? 0);
    return result;
  }

  async #deliver(name: string, method: string, args: readonly unknown[]): Promise<unknown> {
    const { methods, gates } = this.#instances.getOrInsertComputed(name, () => this.#construct(name));
    while (gates.size > 0) await Promise.all(gates);
    return await methods[method]!(...args);
  }

  #construct(name: string): Instance {
    const gates = new Set<Promise<unknown>>();
    const state = {
      id: idOf(name),
      storage: this.#storageOf(name),
      getWebSockets: () => [],
      blockConcurrencyWhile(work: () => Promise<unknown>): Promise<unknown> {
        const gate = work().finally(() => gates.delete(gate));
        gates.add(gate);
        return gate;
      },
    };
    return { methods: new this.#Member(state, this.#env) as Methods, gates };
  }

  /** Cloudflare bills each change of the alarm or of a key as one written row. */
  #storageOf(name: string): object {
    const { meter } = this;
    const stored = this.#stored.getOrInsertComputed(name, () => ({
      database: meteredStorage(this.#product, meter),
      values: new Map(),
      alarm: null,
    }));
    const { database, values } = stored;
    const billed = <Args extends unknown[], Result>(write: (...args: Args) => Result) => {
      return (...args: Args): Result => {
        meter.rowsWritten++;
        return write(...args);
      };
    };
    const setAlarm = billed(async (time: number | null) => {
      stored.alarm = time;
      if (time === null) return;
      after(time - Date.now(), () => {
        if (stored.alarm !== time) return;
        stored.alarm = null;
        void this.#deliver(name, "alarm", []);
      });
    });
    return {
      sql: database.sql,
      transactionSync: database.transactionSync.bind(database),
      sync: database.sync.bind(database),
      kv: {
        get: values.get.bind(values),
        put: billed(values.set.bind(values)),
        delete: billed(values.delete.bind(values)),
      },
      getAlarm: async () => stored.alarm,
      setAlarm,
      deleteAlarm: () => setAlarm(null),
    };
  }
}

function idOf(name: string): object {
  return { name, toString: () => createHash("sha256").update(name).digest("hex") };
}
