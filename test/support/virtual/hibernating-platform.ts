import { AsyncLocalStorage } from "node:async_hooks";
import { createHash, randomUUID } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, vi } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { Random } from "../../../sim/random.ts";
import { SEED } from "../seed.ts";

type Methods = Record<string, (...args: unknown[]) => Promise<unknown>>;

interface Task {
  readonly at: number;
  readonly run: () => void;
  /** The task is dropped if this instance has ended. */
  readonly owner: Instance | undefined;
}

/** One life of a Durable Object in memory. */
interface Instance {
  readonly object: StoredObject;
  methods: Methods;
  readonly gates: Promise<unknown>[];
  /** Rejects the open incoming calls. */
  readonly calls: Set<(error: Error) => void>;
  /** Its timers and outgoing calls. */
  pending: number;
  activeAt: number;
}

interface StoredObject {
  readonly name: string;
  database: CrashingStorage;
  readonly values: Map<string, unknown>;
  alarm: number | null;
  /** "lost": the platform keeps the alarm's time, and does not deliver it. */
  alarmState: "set" | "lost";
  isRinging: boolean;
  instance: Instance | null;
}

const EVICTED_AFTER_MS = 10_000;
const ALARM_RETRY_MS = 2000;

/**
 * Runs groups on the Worker host's own classes, in a virtual time that passes days in seconds. Unlike `VirtualPlatform`, it has
 * alarms, evictions and resets. Writes are durable at once, and there are no sockets.
 */
export class HibernatingPlatform {
  readonly env: Record<string, unknown> = {
    RAFT_GROUPS: {
      idFromName: (name: string) => this.#idOf(name),
      getByName: (name: string) => this.#stubOf(name),
    },
  };
  Class!: new (
    state: never,
    env: never,
  ) => object;
  readonly random = new Random(SEED, expect.getState().currentTestName ?? "");
  /** The ids of the members that neither receive nor make calls, and get no alarms. */
  readonly down = new Set<string>();
  /** For a member's id, how its next alarm is lost: the platform keeps the past time, or drops it. */
  readonly losesAlarm = new Map<string, "kept" | "dropped">();
  /** What has been printed to the console. */
  readonly logs: string[] = [];
  /** `rows` counts only alarms and key-value writes. */
  readonly counts = { starts: 0, alarms: 0, rows: 0 };
  /** Called with each RPC's receiver and first argument. An exception fails the call, before or after it has run. */
  onCall: (name: string, request: object, phase: "request" | "response") => void = () => undefined;
  latencyMs = 20;
  readonly #current = new AsyncLocalStorage<Instance | undefined>();
  readonly #objects = new Map<string, StoredObject>();
  /** Ids are unique to a test, because the host remembers failures by a Durable Object's id. */
  readonly #salt = randomUUID();
  /** The next task is last. */
  readonly #tasks: Task[] = [];

  constructor() {
    vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2027, 0, 1) });
    vi.stubGlobal("setTimeout", (run: () => void, ms = 0) => this.#setTimeout(run, ms));
    vi.stubGlobal("clearTimeout", (task: Task) => this.#clearTimeout(task));
    for (const level of ["log", "warn", "error"] as const)
      vi.spyOn(console, level).mockImplementation((line) => void this.logs.push(String(line)));
    vi.spyOn(crypto, "getRandomValues").mockImplementation((view) => {
      const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
      bytes.set(bytes.map(() => this.random.int(0, 255)));
      return view;
    });
    onTestFinished(() => {
      vi.unstubAllGlobals();
      vi.useRealTimers();
      for (const { database } of this.#objects.values()) database.close();
    });
  }

  /** Advances the time until `work` settles. */
  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = work();
    let isSettled = false;
    void Promise.allSettled([result]).then(() => {
      isSettled = true;
    });
    for (await nextTurn(); !isSettled; await nextTurn()) {
      const task = this.#tasks.pop();
      if (task === undefined) throw new Error("the work waits, but nothing is scheduled");
      vi.setSystemTime(task.at);
      if (task.owner === undefined || this.#lives(task.owner)) this.#current.run(task.owner, task.run);
    }
    return await result;
  }

  /** Ends the instances of these members in all groups, as a deployment does. */
  reset(ids = "ABC"): void {
    for (const object of this.#objects.values()) if (ids.includes(object.name[0]!)) this.#end(object);
  }

  /** Resets a member, and keeps it down. */
  stop(id: string): void {
    this.down.add(id);
    this.reset(id);
  }

  #lives(instance: Instance): boolean {
    return instance.object.instance === instance;
  }

  #end(object: StoredObject): void {
    const { instance } = object;
    if (instance === null) return;
    object.instance = null;
    object.database = object.database.crash(() => 0, "all");
    for (const reject of instance.calls)
      reject(new Error("Durable Object reset because its code was updated."));
  }

  #schedule(ms: number, run: () => void, owner?: Instance): Task {
    const task = { at: Date.now() + Math.ceil(ms), run, owner };
    this.#tasks.splice(this.#tasks.findLastIndex(({ at }) => at > task.at) + 1, 0, task);
    return task;
  }

  #setTimeout(run: () => void, ms: number): Task {
    const owner = this.#current.getStore();
    this.#countPending(owner, 1);
    const fire = () => {
      this.#countPending(owner, -1);
      run();
    };
    return this.#schedule(Math.max(1, ms), fire, owner);
  }

  #clearTimeout(task: Task): void {
    const at = this.#tasks.lastIndexOf(task);
    if (at < 0) return;
    this.#tasks.splice(at, 1);
    this.#countPending(task.owner, -1);
  }

  #countPending(instance: Instance | undefined, change: number): void {
    if (instance === undefined) return;
    instance.pending += change;
    instance.activeAt = Date.now();
  }

  #idOf(name: string): object {
    const text = createHash("sha256")
      .update(this.#salt + name)
      .digest("hex");
    return { name, toString: () => text };
  }

  #stubOf(name: string): Methods {
    const methods = ["fetch", "exchange", "raftAsk", "raftIsBlank"];
    return Object.fromEntries(
      methods.map((method) => [method, (...args: unknown[]) => this.#call(name, method, args)]),
    );
  }

  #call(name: string, method: string, args: unknown[]): Promise<unknown> {
    const caller = this.#current.getStore();
    const sent = method === "fetch" ? args : structuredClone(args);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const deliver = async () => {
      if (caller !== undefined && this.down.has(caller.object.name[0]!))
        throw new Error("Network connection lost.");
      this.onCall(name, sent[0] as object, "request");
      const response = await this.#deliver(this.#objectOf(name), method, sent);
      this.onCall(name, sent[0] as object, "response");
      return response;
    };
    this.#countPending(caller, 1);
    this.#schedule(this.latencyMs, async () => {
      const response = deliver();
      await Promise.allSettled([response]);
      const respond = () => {
        this.#countPending(caller, -1);
        resolve(response);
      };
      this.#schedule(this.latencyMs, respond, caller);
    });
    return promise;
  }

  #objectOf(name: string): StoredObject {
    return this.#objects.getOrInsertComputed(name, () => ({
      name,
      database: new CrashingStorage(),
      values: new Map(),
      alarm: null,
      alarmState: "set",
      isRinging: false,
      instance: null,
    }));
  }

  async #deliver(object: StoredObject, method: string, args: unknown[]): Promise<unknown> {
    if (this.down.has(object.name[0]!)) throw new Error("Network connection lost.");
    const known = object.instance;
    const isIdle = known?.pending === 0 && known.calls.size === 0;
    if (isIdle && Date.now() - known.activeAt >= EVICTED_AFTER_MS) this.#end(object);
    const instance = object.instance ?? this.#start(object);
    const ended = Promise.withResolvers<never>();
    instance.calls.add(ended.reject);
    const handled = this.#current.run(instance, async () => {
      while (instance.gates.length > 0) await Promise.allSettled(instance.gates);
      return await instance.methods[method]!(...args);
    });
    try {
      return await Promise.race([handled, ended.promise]);
    } finally {
      instance.calls.delete(ended.reject);
      instance.activeAt = Date.now();
    }
  }

  #start(object: StoredObject): Instance {
    this.counts.starts++;
    const instance: Instance = { object, methods: {}, gates: [], calls: new Set(), pending: 0, activeAt: 0 };
    object.instance = instance;
    const { database, values } = object;
    const write = (change: () => unknown) => {
      if (!this.#lives(instance)) return;
      this.counts.rows++;
      change();
    };
    const storage = {
      sql: database.sql,
      transactionSync: database.transactionSync.bind(database),
      sync: database.sync.bind(database),
      kv: {
        get: (key: string) => structuredClone(values.get(key)),
        put: (key: string, value: unknown) => write(() => values.set(key, structuredClone(value))),
        delete: (key: string) => write(() => values.delete(key)),
      },
      getAlarm: async () => object.alarm,
      setAlarm: async (time: number) => write(() => this.#setAlarm(object, time)),
      deleteAlarm: async () => write(() => this.#setAlarm(object, null)),
    };
    const state = {
      id: this.#idOf(object.name),
      storage,
      getWebSockets: () => [],
      abort: () => this.#lives(instance) && this.#end(object),
      blockConcurrencyWhile(work: () => Promise<unknown>) {
        const gate: Promise<unknown> = work().finally(() =>
          instance.gates.splice(instance.gates.indexOf(gate), 1),
        );
        instance.gates.push(gate);
        return gate;
      },
    };
    instance.methods = this.#current.run(
      instance,
      () => new this.Class(state as never, this.env as never) as Methods,
    );
    return instance;
  }

  #setAlarm(object: StoredObject, time: number | null): void {
    object.alarm = time;
    object.alarmState = "set";
    if (time !== null) this.#schedule(Math.max(0, time - Date.now()), () => void this.#ring(object));
  }

  async #ring(object: StoredObject): Promise<void> {
    const { alarm, alarmState, isRinging, name } = object;
    if (alarm === null || alarm > Date.now() || alarmState === "lost" || isRinging) return;
    const id = name[0]!;
    const retry = (ms: number) => void this.#schedule(ms, () => void this.#ring(object));
    if (this.down.has(id)) return retry(10 * ALARM_RETRY_MS);
    const loss = this.losesAlarm.get(id);
    this.losesAlarm.delete(id);
    if (loss === "kept") object.alarmState = "lost";
    else object.alarm = null;
    if (loss !== undefined) return;
    this.counts.alarms++;
    object.isRinging = true;
    const [{ status }] = await Promise.allSettled([this.#deliver(object, "alarm", [])]);
    object.isRinging = false;
    if (status === "rejected") object.alarm ??= alarm;
    retry(status === "rejected" ? ALARM_RETRY_MS : 0);
  }
}
