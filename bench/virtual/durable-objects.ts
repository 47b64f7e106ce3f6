import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { SqliteStorage } from "../../shared/storage/sqlite.ts";
import type { Call } from "../../sim/platform/platform.ts";
import { SimulatedPlatform } from "../../sim/platform/platform.ts";
import type { Product } from "./product.ts";
import { Meter, meteredStorage } from "./storage.ts";
import { hasPendingTimeouts, scheduler, sleep } from "./time.ts";

/** The one-way delay between two Durable Objects, or between one and the Worker. */
const HOP_MS = 35;
/** Cloudflare removes an idle Durable Object from memory after 10 seconds. */
const EVICTION_MS = 15_000;

/** Runs the members of Raft Lite's groups on the simulated platform, and meters what they use. */
export class VirtualDurableObjects {
  readonly meter: Meter = new Meter();
  readonly getByName: (name: string) => unknown;
  readonly #platform: SimulatedPlatform<SqliteStorage>;

  constructor(product: Product, machine: object) {
    this.#platform = new SimulatedPlatform({
      scheduler,
      createDatabase: () => meteredStorage(product, this.meter),
      construct: (state): object => new groups.Member(state, env),
      carry: (call, deliver) => this.#carry(call, deliver),
      onUsage: (usage) => {
        if (usage === "rows") this.meter.rowsWritten++;
      },
      onFailure: (error) => {
        throw error;
      },
    });
    const env = { RAFT_GROUPS: this.#platform.namespace };
    const groups = product.createRaftGroups(Object, { env, machine });
    this.getByName = (name) => groups.getByName(name);
  }

  /** Waits until the platform has evicted all members. The groups must get no requests meanwhile. */
  async evict(): Promise<void> {
    await sleep(EVICTION_MS);
    if (hasPendingTimeouts()) throw new Error("a pending timer keeps a Durable Object in memory");
    for (const object of this.#platform.objects.values()) object.reset();
  }

  async #carry({ method, args }: Call, deliver: () => Promise<unknown>): Promise<unknown> {
    await sleep(HOP_MS);
    const result = await deliver();
    await sleep(HOP_MS);
    if (method === "exchange")
      this.meter.bytesSent +=
        (args[0] as ExchangeBody).length + ((result as TransportReply)?.body.length ?? 0);
    return result;
  }
}
