import { createHash } from "node:crypto";
import { expect, onTestFinished, vi } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { Random } from "../../../sim/random.ts";
import { SEED } from "../seed.ts";

type Methods = Record<string, (...args: unknown[]) => unknown>;

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Runs the Worker host's own classes on fake timers, with a namespace whose calls can hang. It has no alarms, sockets or
 * evictions: test those in workerd.
 */
export class VirtualPlatform {
  /** The Worker's bindings. Both `RAFT` and `RAFT_GROUPS` lead to `Class`. */
  readonly env: object = this.#envOf("Worker");
  Class!: new (
    state: never,
    env: never,
  ) => object;
  /** The id of the member whose calls, incoming and outgoing, never settle. They also ignore their signals. */
  silent: string | null = null;
  /** The members whose calls to and from other members never settle. The Worker still reaches them. */
  readonly cutOff = new Set<string>();
  /** The one-way delay between two regions. */
  latencyMs = 40;
  /** The Worker's calls, such as "A fetch". */
  readonly calls: string[] = [];
  readonly #objects = new Map<string, { readonly instance: Methods; readonly gates: Promise<unknown>[] }>();
  /** Names are unique to a test, because the host remembers failures by a Durable Object's id. */
  readonly #salt = crypto.randomUUID();

  constructor() {
    vi.useFakeTimers();
    for (const level of ["log", "warn"] as const) vi.spyOn(console, level).mockReturnValue();
    // Election timeouts follow the seed, so that a failure can be replayed.
    const random = new Random(SEED, expect.getState().currentTestName ?? "");
    vi.spyOn(crypto, "getRandomValues").mockImplementation((view) => {
      const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
      bytes.set(bytes.map(() => random.int(0, 255)));
      return view;
    });
    onTestFinished(() => void vi.useRealTimers());
  }

  /** Advances the time until `work` settles. */
  async run<Result>(work: () => Promise<Result>, limitMs = 600_000): Promise<Result> {
    const result = work();
    let isSettled = false;
    void Promise.allSettled([result]).then(() => {
      isSettled = true;
    });
    for (const end = Date.now() + limitMs; !isSettled; await vi.advanceTimersByTimeAsync(50))
      if (Date.now() > end) throw new Error(`still pending after ${limitMs} ms`);
    return await result;
  }

  #envOf(from: string): object {
    const namespace = {
      idFromName: (name: string) => this.#idOf(name),
      getByName: (name: string) =>
        new Proxy(
          {},
          {
            get:
              (_, method: string) =>
              (...args: unknown[]) =>
                this.#call(from, name, method, args),
          },
        ),
    };
    return { RAFT: namespace, RAFT_GROUPS: namespace };
  }

  #idOf(name: string): object {
    return {
      name,
      toString: () =>
        createHash("sha256")
          .update(this.#salt + name)
          .digest("hex"),
    };
  }

  async #call(from: string, name: string, method: string, args: unknown[]): Promise<unknown> {
    const to = name[0]!;
    const travel = async () => {
      await pause(this.latencyMs);
      const isCut = from !== "Worker" && (this.cutOff.has(from) || this.cutOff.has(to));
      if (isCut || this.silent === from || this.silent === to) await new Promise(() => undefined);
    };
    if (from === "Worker") this.calls.push(`${to} ${method}`);
    const sent = method === "fetch" ? args : structuredClone(args);
    await travel();
    const { instance, gates } = this.#objects.getOrInsertComputed(name, () => this.#create(name));
    await Promise.all(gates);
    try {
      return await instance[method]!(...sent);
    } finally {
      await travel();
    }
  }

  #create(name: string) {
    const gates: Promise<unknown>[] = [];
    const values = new Map<string, unknown>();
    const database = new CrashingStorage();
    const storage = {
      sql: database.sql,
      transactionSync: database.transactionSync.bind(database),
      sync: database.sync.bind(database),
      kv: Object.assign(values, { put: values.set }),
      getAlarm: async () => null,
      setAlarm: async () => undefined,
      deleteAlarm: async () => undefined,
    };
    const state = {
      id: this.#idOf(name),
      storage,
      getWebSockets: () => [],
      blockConcurrencyWhile(work: () => Promise<unknown>) {
        gates.push(work());
        return gates.at(-1);
      },
    };
    return { instance: new this.Class(state as never, this.#envOf(name[0]!) as never) as Methods, gates };
  }
}
