import { createHash } from "node:crypto";
import { expect, onTestFinished, vi } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { Scheduler } from "../../../sim/cluster/scheduler.ts";
import type { AlarmFate, Usage } from "../../../sim/platform/hosted-object.ts";
import type { Call } from "../../../sim/platform/platform.ts";
import { SimulatedPlatform } from "../../../sim/platform/platform.ts";
import { Random } from "../../../sim/random.ts";
import { SEED } from "../seed.ts";

const EPOCH = Date.UTC(2027, 0, 1);
const EVICTED_AFTER_MS = 10_000;

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** A Durable Object's name begins with the id of its member. */
const memberOf = (name: string | null): string => name?.[0] ?? "Worker";

/**
 * Runs the Worker host's own classes on the simulated platform, with faults that the test controls. It replaces the global
 * clocks and timeouts until the test ends. Writes are durable at once.
 */
export class VirtualPlatform {
  /** The Worker's bindings. Both `RAFT` and `RAFT_GROUPS` lead to `Class`. */
  readonly env: Record<string, unknown>;
  Class!: new (
    state: never,
    env: never,
  ) => object;
  /** The one-way delay between two regions. */
  latencyMs = 40;
  /** The id of the member whose calls, incoming and outgoing, never settle. They also ignore their signals. */
  silent: string | null = null;
  /** The members whose calls to and from other members never settle. The Worker still reaches them. */
  readonly cutOff = new Set<string>();
  /** The members whose calls, incoming and outgoing, fail. They get no alarms. */
  readonly down = new Set<string>();
  /** For a member's id, how its next alarm is lost. */
  readonly losesAlarm = new Map<string, "kept" | "dropped">();
  /** Called with each call's receiver and first argument. An exception fails the call, before or after it has run. */
  onCall: (name: string, request: object, phase: "request" | "response") => void = () => undefined;
  /** The Worker's calls, such as "A fetch". */
  readonly calls: string[] = [];
  /** What has been printed to the console. */
  readonly logs: string[] = [];
  readonly counts: Record<Usage, number> = { starts: 0, alarms: 0, rows: 0 };
  /** Election timeouts come from it too, so that a failure can be replayed. */
  readonly random = new Random(SEED, expect.getState().currentTestName ?? "");
  readonly #scheduler = new Scheduler();
  readonly #platform: SimulatedPlatform<CrashingStorage>;
  readonly #limitMs: number;

  /** Only with `hibernates` are there alarms and evictions. Without it, no alarm or restart can hide a node that is stuck. */
  constructor({ hibernates = false } = {}) {
    this.#limitMs = hibernates ? Number.POSITIVE_INFINITY : 600_000;
    this.#platform = new SimulatedPlatform({
      scheduler: this.#scheduler,
      // Ids are unique to a test, because the host remembers failures by a Durable Object's id.
      salt: crypto.randomUUID(),
      createDatabase: () => new CrashingStorage(),
      reopen: (database) => database.crash(() => 0, "all"),
      construct: (state) => new this.Class(state as never, this.env as never),
      carry: (call, deliver) => this.#carry(call, deliver),
      alarmFate: (name) => (hibernates ? this.#alarmFate(memberOf(name)) : "dropped"),
      onUsage: (usage) => this.counts[usage]++,
      onFailure: (error) => {
        if (!hibernates) throw error;
      },
      ...(hibernates && { evictsAfterMs: EVICTED_AFTER_MS }),
    });
    const { namespace, objects } = this.#platform;
    this.env = { RAFT: namespace, RAFT_GROUPS: namespace };
    this.#replaceGlobals();
    onTestFinished(() => {
      for (const { database } of objects.values()) database.close();
    });
  }

  /** Advances the time until `work` settles. */
  run<Result>(work: () => Promise<Result>, limitMs: number = this.#limitMs): Promise<Result> {
    return this.#scheduler.finish(work(), limitMs);
  }

  /** Ends the instances of these members in all groups, as a deployment does. */
  reset(ids = "ABC"): void {
    for (const [name, object] of this.#platform.objects) if (ids.includes(memberOf(name))) object.reset();
  }

  /** Resets a member, and keeps it down. */
  stop(id: string): void {
    this.down.add(id);
    this.reset(id);
  }

  async #carry(call: Call, deliver: () => Promise<unknown>): Promise<unknown> {
    const [from, to] = [memberOf(call.from), memberOf(call.to)];
    const travel = async (): Promise<void> => {
      await this.#scheduler.sleep(this.latencyMs);
      const isCut = call.from !== null && (this.cutOff.has(from) || this.cutOff.has(to));
      if (isCut || this.silent === from || this.silent === to) await new Promise(() => undefined);
    };
    if (call.from === null) this.calls.push(`${to} ${call.method}`);
    await travel();
    try {
      if (this.down.has(from)) throw new Error("Network connection lost.");
      this.onCall(call.to, call.args[0] as object, "request");
      if (this.down.has(to)) throw new Error("Network connection lost.");
      const response = await deliver();
      this.onCall(call.to, call.args[0] as object, "response");
      return response;
    } finally {
      await travel();
    }
  }

  #alarmFate(id: string): AlarmFate {
    if (this.down.has(id)) return "postponed";
    const loss = this.losesAlarm.get(id);
    this.losesAlarm.delete(id);
    return loss ?? "delivered";
  }

  #replaceGlobals(): void {
    const realNow = Date.now;
    // A spy would record every call.
    Date.now = () => EPOCH + this.#scheduler.now;
    vi.stubGlobal("performance", { now: () => this.#scheduler.now });
    vi.stubGlobal("setTimeout", (task: () => void, ms = 0) =>
      this.#platform.after(Math.max(1, Math.ceil(ms)), task),
    );
    vi.stubGlobal("clearTimeout", (cancel: unknown) => typeof cancel === "function" && cancel());
    onTestFinished(() => {
      Date.now = realNow;
      vi.unstubAllGlobals();
    });
    for (const level of ["log", "warn", "error"] as const)
      vi.spyOn(console, level).mockImplementation((line) => void this.logs.push(String(line)));
    vi.spyOn(crypto, "getRandomValues").mockImplementation((view) => {
      const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
      bytes.set(bytes.map(() => this.random.int(0, 255)));
      return view;
    });
    // The real function works in another thread, and virtual time would run ahead meanwhile.
    vi.spyOn(crypto.subtle, "digest").mockImplementation(async (algorithm, data) => {
      const hash = createHash(algorithm as string).update(data as Uint8Array);
      return new Uint8Array(hash.digest()).buffer;
    });
  }
}
