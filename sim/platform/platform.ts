import { createHash } from "node:crypto";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { Methods, ObjectOptions } from "./hosted-object.ts";
import { currentInstance, HostedObject } from "./hosted-object.ts";

/** A call of a Durable Object's method. */
export interface Call {
  /** The caller's name, or null for the Worker. */
  readonly from: string | null;
  readonly to: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

export interface PlatformOptions<Database extends DurableStorage> extends ObjectOptions<Database> {
  /** Makes the Durable Objects' ids differ from those on another platform. */
  readonly salt?: string;
  /** The network. It calls `deliver` when the call arrives, and settles when the response is back. */
  carry(call: Call, deliver: () => Promise<unknown>): Promise<unknown>;
}

/**
 * Cloudflare's platform in virtual time, on which tests and benchmarks run the Worker host's own classes. It has calls, input
 * gates, storage, alarms, evictions and resets, but no sockets and no output gate.
 *
 * The simulator does not use it. To check invariants inside a node, it runs nodes without those classes
 * (cluster/simulated-durable-object.ts).
 */
export class SimulatedPlatform<Database extends DurableStorage> {
  /** The binding of the Durable Objects' class. */
  readonly namespace: object = {
    idFromName: (name: string): object => this.#idOf(name),
    getByName: (name: string): Methods =>
      new Proxy({}, { get: (_, method: string) => this.#call.bind(this, name, method) }),
  };
  readonly #options: PlatformOptions<Database>;
  readonly #objects = new Map<string, HostedObject<Database>>();

  constructor(options: PlatformOptions<Database>) {
    this.#options = options;
  }

  /** The Durable Objects that have been called, by name. */
  get objects(): ReadonlyMap<string, HostedObject<Database>> {
    return this.#objects;
  }

  /** Sets a timer that keeps the calling instance in memory, and ends with it. Returns a function that cancels the timer. */
  after(ms: number, task: () => void): () => void {
    const owner = currentInstance.getStore();
    const release = owner?.hold();
    let isPending = true;
    const cancel = (): void => {
      if (isPending) release?.();
      isPending = false;
    };
    this.#options.scheduler.after(ms, () => {
      if (!isPending || owner?.isAlive === false) return;
      cancel();
      currentInstance.run(owner, task);
    });
    return cancel;
  }

  #idOf(name: string): { readonly name: string; toString(): string } {
    const { salt = "" } = this.#options;
    return { name, toString: () => createHash("sha256").update(`${salt}${name}`).digest("hex") };
  }

  async #call(to: string, method: string, ...given: unknown[]): Promise<unknown> {
    const caller = currentInstance.getStore();
    const args = method === "fetch" ? given : structuredClone(given);
    const deliver = (): Promise<unknown> =>
      this.#objects
        .getOrInsertComputed(to, () => new HostedObject(this.#idOf(to), this.#options))
        .deliver(method, args);
    const release = caller?.hold();
    try {
      return await this.#options.carry({ from: caller?.name ?? null, to, method, args }, deliver);
    } finally {
      release?.();
      // An instance that has ended gets no response.
      if (caller?.isAlive === false) await new Promise(() => undefined);
    }
  }
}
