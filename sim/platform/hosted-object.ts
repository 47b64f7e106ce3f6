import { AsyncLocalStorage } from "node:async_hooks";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { PlatformState, PlatformStorage, SocketState } from "../../worker/platform/platform-types.ts";
import type { Scheduler } from "../cluster/scheduler.ts";
import { VirtualProcess } from "../cluster/virtual-process.ts";

export type Methods = Readonly<Record<string, (...args: readonly unknown[]) => Promise<unknown>>>;

/**
 * What becomes of an alarm that is due. A "postponed" one is tried again later. The other two are never delivered: the
 * platform has "kept" the past time, or "dropped" it.
 */
export type AlarmFate = "delivered" | "postponed" | "kept" | "dropped";

/** `rows` are the changes of the alarm and of keys. Cloudflare bills each as one written row. */
export type Usage = "starts" | "alarms" | "rows";

/** What differs between the users of the platform. `Date.now()` must follow the scheduler. */
export interface ObjectOptions<Database extends DurableStorage> {
  readonly scheduler: Scheduler;
  /** An instance ends after this time without events, outgoing calls and timers. Default: never. */
  readonly evictsAfterMs?: number;
  createDatabase(): Database;
  /** Returns the database for the next instance, when one has ended. Default: the same database. */
  reopen?(database: Database): Database;
  /** Runs the constructor of the Durable Object's class. */
  construct(state: PlatformState): object;
  /** Default: "delivered". */
  alarmFate?(name: string): AlarmFate;
  onUsage(usage: Usage): void;
  /** Called when an instance has aborted itself or its alarm handler has thrown. The platform recovers from both. */
  onFailure?(error: unknown): void;
}

const ALARM_RETRY_MS = 2000;
const POSTPONED_MS = 20_000;

/** The instance whose code is running. Undefined in the Worker. */
export const currentInstance: AsyncLocalStorage<Instance | undefined> = new AsyncLocalStorage();

/** One life of a Durable Object in memory. */
export class Instance extends VirtualProcess {
  readonly name: string;
  methods: Methods = {};
  /** The work that `blockConcurrencyWhile` was given. Events wait for it. */
  readonly #gates = new Set<Promise<unknown>>();
  #holds = 0;
  #releasedAt = 0;

  constructor(scheduler: Scheduler, name: string) {
    super(scheduler);
    this.name = name;
  }

  isIdleFor(ms: number): boolean {
    return this.#holds === 0 && this.scheduler.now - this.#releasedAt >= ms;
  }

  /** Keeps the instance in memory until the returned function is called. Call that once. */
  hold(): () => void {
    this.#holds++;
    return () => {
      this.#holds--;
      this.#releasedAt = this.scheduler.now;
    };
  }

  block<Result>(work: () => Promise<Result>): Promise<Result> {
    const gate: Promise<Result> = work().finally(() => this.#gates.delete(gate));
    this.#gates.add(gate);
    return gate;
  }

  /** Handles an event. Rejects if the instance ends first. */
  async handle(method: string, args: readonly unknown[]): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const onEnd = (): void => reject(new Error("Durable Object reset because its code was updated."));
    const release = this.hold();
    this.onEnd.add(onEnd);
    const run = async (): Promise<unknown> => {
      while (this.#gates.size > 0) await Promise.all(this.#gates);
      return await this.methods[method]!(...args);
    };
    currentInstance.run(this, run).then(resolve, reject);
    try {
      return await promise;
    } finally {
      this.onEnd.delete(onEnd);
      release();
    }
  }
}

/** A Durable Object: its storage and alarm, which outlive its instances, and at most one instance. */
export class HostedObject<Database extends DurableStorage> {
  readonly #id: { readonly name: string };
  readonly #options: ObjectOptions<Database>;
  readonly #values = new Map<string, unknown>();
  #database: Database;
  #alarm: number | null = null;
  #isAlarmLost = false;
  #isRinging = false;
  #instance: Instance | null = null;

  constructor(id: { readonly name: string }, options: ObjectOptions<Database>) {
    this.#id = id;
    this.#options = options;
    this.#database = options.createDatabase();
  }

  get database(): Database {
    return this.#database;
  }

  /** Delivers an event. Starts an instance if there is none, or if the last one would have been evicted by now. */
  async deliver(method: string, args: readonly unknown[]): Promise<unknown> {
    if (this.#instance?.isIdleFor(this.#options.evictsAfterMs ?? Number.POSITIVE_INFINITY)) this.reset();
    return await (this.#instance ?? this.#start()).handle(method, args);
  }

  /** Ends the instance, and rejects its open calls. */
  reset(): void {
    const instance = this.#instance;
    if (instance === null) return;
    this.#instance = null;
    this.#database = this.#options.reopen?.(this.#database) ?? this.#database;
    instance.end();
  }

  #start(): Instance {
    const options = this.#options;
    options.onUsage("starts");
    const instance = new Instance(options.scheduler, this.#id.name);
    this.#instance = instance;
    const state: PlatformState & Pick<SocketState, "getWebSockets"> = {
      id: this.#id,
      storage: this.#storageOf(instance),
      getWebSockets: () => [],
      blockConcurrencyWhile: (work) => instance.block(work),
      abort: (reason) => {
        if (!instance.isAlive) return;
        this.reset();
        options.onFailure?.(new Error(`${instance.name} has aborted: ${reason}`));
      },
    };
    instance.methods = currentInstance.run(instance, () => options.construct(state) as Methods);
    return instance;
  }

  #storageOf(instance: Instance): PlatformStorage {
    const database = this.#database;
    const values = this.#values;
    const write = <Result>(change: () => Result): Result | undefined => {
      if (!instance.isAlive) return undefined;
      this.#options.onUsage("rows");
      return change();
    };
    return {
      sql: database.sql,
      transactionSync: (work) => database.transactionSync(work),
      sync: () => database.sync(),
      kv: {
        get: (key) => structuredClone(values.get(key)),
        put: (key, value) => void write(() => values.set(key, structuredClone(value))),
        delete: (key) => write(() => values.delete(key)) ?? false,
      },
      getAlarm: async () => this.#alarm,
      setAlarm: async (time) => write(() => this.#setAlarm(time)),
      deleteAlarm: async () => write(() => this.#setAlarm(null)),
    };
  }

  #setAlarm(time: number | null): void {
    this.#alarm = time;
    this.#isAlarmLost = false;
    if (time !== null) this.#ringAfter(Math.ceil(time - Date.now()));
  }

  #ringAfter(ms: number): void {
    this.#options.scheduler.after(ms, () => void this.#ring());
  }

  async #ring(): Promise<void> {
    const alarm = this.#alarm;
    if (alarm === null || alarm > Date.now() || this.#isAlarmLost || this.#isRinging) return;
    const fate = this.#options.alarmFate?.(this.#id.name) ?? "delivered";
    if (fate === "postponed") return this.#ringAfter(POSTPONED_MS);
    if (fate === "kept") this.#isAlarmLost = true;
    else this.#alarm = null;
    if (fate !== "delivered") return;
    this.#options.onUsage("alarms");
    this.#isRinging = true;
    try {
      await this.deliver("alarm", []);
      // The handler may have set an alarm that is due already.
      this.#ringAfter(0);
    } catch (error) {
      this.#alarm ??= alarm;
      this.#ringAfter(ALARM_RETRY_MS);
      this.#options.onFailure?.(error);
    } finally {
      this.#isRinging = false;
    }
  }
}
