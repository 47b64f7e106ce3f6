import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { NodeStatus } from "../../../shared/health/status.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import type { Settings } from "../../../worker/config/settings.ts";
import type {
  RaftGroupsOptions,
  RaftMachineGroups,
  RaftObjectCopies,
} from "../../../worker/groups/create-raft-groups.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import type { GroupHandle, GroupMachine } from "../../../worker/groups/handle.ts";
import { until } from "../../support/until.ts";
import type { Id, Reply } from "./cluster.ts";
import { ids, ORIGIN } from "./cluster.ts";
import type { StagedMember } from "./staged-member.ts";
import { memberMakers } from "./staged-member.ts";

const { STAGED } = env as unknown as { STAGED: DurableObjectNamespace<StagedMember> };

/** An RPC to a member, as the namespace recorded it. */
export interface SeenRpc {
  /** `Worker`, or the id of a member. */
  readonly from: string;
  readonly to: Id;
  readonly object: string;
  readonly method: string;
  readonly args: readonly unknown[];
  readonly locationHint: string | undefined;
  readonly jurisdiction: string;
}

export type MemberClass = new (
  state: object,
  env: object,
) => { webSocketMessage(socket: WebSocket, message: unknown): void };

export interface StageOptions<Machine extends GroupMachine>
  extends Pick<RaftGroupsOptions<boolean | "all" | Response>, "place" | "path" | "authorize"> {
  readonly machine?: Machine;
  readonly alarm?: (group: GroupHandle<Machine>, name: string) => unknown;
  /** Settings in addition to RAFT_CHAOS=1. The timings are the defaults. */
  readonly settings?: Settings;
  /** Returns the program's subclass of `Member`. */
  readonly extend?: (Member: MemberClass) => MemberClass;
  /** Replaces the platform's Durable Object ids. */
  readonly idOf?: (object: string) => string;
}

class Base {}

/**
 * Groups with their own settings and Durable Objects, behind a fake namespace. The namespace supports jurisdictions, records
 * all RPCs, and lets a test intercept them. Methods without a name parameter use the group `room`.
 */
export class Stage<Machine extends GroupMachine = never> {
  readonly groups: RaftMachineGroups<typeof Base, Machine> & RaftObjectCopies;
  readonly calls: SeenRpc[] = [];
  /** The members whose constructor throws. */
  readonly broken = new Set<string>();
  /** The members whose next instances start without a name, as if opened by their Durable Object ids. */
  readonly nameless = new Set<string>();
  /** Wraps each RPC. A test replaces it to inject faults. */
  intercept: (call: SeenRpc, send: () => Promise<unknown>) => Promise<unknown> = (_, send) => send();
  /** Settings of the members' next instances, as after a deployment. */
  deployed: Settings = {};
  readonly #prefix = crypto.randomUUID();
  readonly #options: StageOptions<Machine>;

  constructor(options: StageOptions<Machine> = {}) {
    this.#options = options;
    const { settings: _, idOf: __, extend: ___, ...own } = options;
    this.groups = createRaftGroups(Base, { ...own, machine: own.machine!, env: this.#env("Worker") });
  }

  async ask(path: string, init?: RequestInit): Promise<Reply> {
    const response = await this.groups.fetch(new Request(`${ORIGIN}${path}`, init));
    const text = new TextDecoder().decode(await response.arrayBuffer());
    const { status, headers } = response;
    return { status, headers, text, json: <Body>() => JSON.parse(text) as Body };
  }

  /** Writes a key, and asserts that the write succeeds. */
  async put(key: string, body: string, base = "/g/room"): Promise<void> {
    const reply = await this.ask(`${base}/v1/kv/${key}`, { method: "PUT", body });
    expect(`${reply.status} ${reply.text.trim()}`).toBe("200 true");
  }

  /** Returns a key's value, or null if the key is missing. Any other response fails the test. */
  async get(key: string, base = "/g/room"): Promise<string | null> {
    const { status, text } = await this.ask(`${base}/v1/kv/${key}${key.includes("?") ? "&" : "?"}raw`);
    if (status === 200) return text;
    expect([status, text]).toEqual([404, ""]);
    return null;
  }

  async chaos(action: string, ...members: Id[]): Promise<void> {
    for (const id of members)
      expect((await this.ask(`/g/room/${id}/chaos/${action}`, { method: "POST" })).status).toBe(200);
  }

  async status(id: Id): Promise<NodeStatus> {
    return (await this.ask(`/g/room/${id}/status`)).json<NodeStatus>();
  }

  /** Returns the ids of the members that the Worker has called, in order, and clears the recorded RPCs. */
  takeAsked(): string {
    return this.calls.splice(0).reduce((asked, { from, to }) => (from === "Worker" ? asked + to : asked), "");
  }

  /** Runs `work` inside the member's Durable Object. */
  inside<Result>(id: Id, work: (state: DurableObjectState) => Result | Promise<Result>): Promise<Result> {
    return runInDurableObject(this.#stub("", `${id}/room`), (_, state) => work(state));
  }

  /** Calls the member's alarm handler. */
  fire(id: Id): Promise<void> {
    return runInDurableObject(this.#stub("", `${id}/room`), (member) => member.alarm());
  }

  alarmOf(id: Id): Promise<number | null> {
    return this.inside(id, ({ storage }) => storage.getAlarm());
  }

  /** Fires the member's alarm with `runDurableObjectAlarm`, as a user's test would. */
  runAlarmOf(id: Id): Promise<boolean> {
    return runDurableObjectAlarm(this.#stub("", `${id}/room`));
  }

  /** The names of the member's tables, and `alarm` if it has one. */
  stored(id: Id): Promise<string[]> {
    return this.inside(id, async ({ storage }) => {
      const tables = storage.sql.exec<{ name: string }>("SELECT name FROM sqlite_master").toArray();
      return [...tables.map(({ name }) => name), ...((await storage.getAlarm()) === null ? [] : ["alarm"])];
    });
  }

  async bootstrapped(): Promise<Id[]> {
    const stored = await Promise.all(ids.map((id) => this.stored(id)));
    return ids.filter((_, at) => stored[at]!.includes("entries"));
  }

  /** Aborts the member's Durable Object. */
  async kill(id: Id): Promise<void> {
    await expect(this.inside(id, (state) => state.abort("killed by the test"))).rejects.toThrow();
  }

  /** Waits until no member has called another for a while. */
  async silence(): Promise<void> {
    await until("the members are silent", async () => {
      const before = this.calls.length;
      await pause(700);
      return this.calls.length === before ? true : undefined;
    });
  }

  async evict(): Promise<void> {
    await this.silence();
    for (const id of ids) {
      // Start the Durable Object first, because it can be evicted only while it runs.
      await this.inside(id, () => undefined);
      await evictDurableObject(this.#stub("", `${id}/room`));
    }
  }

  #env(from: string): object {
    return {
      RAFT_CHAOS: "1",
      ...this.#options.settings,
      ...this.deployed,
      RAFT_GROUPS: this.#namespace(from, ""),
    };
  }

  #namespace(from: string, jurisdiction: string): object {
    return {
      jurisdiction: (name: string) => this.#namespace(from, name),
      idFromName: (object: string) =>
        this.#options.idOf?.(object) ?? STAGED.idFromName(this.#realName(jurisdiction, object)),
      getByName: (object: string, { locationHint }: { locationHint?: string }) => {
        const stub = this.#stub(jurisdiction, object) as unknown as Record<
          string,
          (...args: unknown[]) => Promise<unknown>
        >;
        const methods = ["fetch", "exchange", "raftAsk", "raftIsBlank"].map((method) => [
          method,
          (...args: unknown[]) => {
            const call = { from, to: object[0] as Id, object, method, args, locationHint, jurisdiction };
            this.calls.push(call);
            return this.intercept(call, () => stub[method]!(...args));
          },
        ]);
        return Object.fromEntries(methods);
      },
    };
  }

  #realName(jurisdiction: string, object: string): string {
    return `${this.#prefix} ${jurisdiction} ${object}`;
  }

  #stub(jurisdiction: string, object: string): DurableObjectStub<StagedMember> {
    const realName = this.#realName(jurisdiction, object);
    memberMakers.set(realName, (ctx) => {
      const id = object[0]!;
      if (this.broken.has(id)) throw new Error(`the constructor of ${id} throws`);
      const Plain = this.groups.Member as unknown as MemberClass;
      const Member = this.#options.extend?.(Plain) ?? Plain;
      return new Member(named(ctx, this.nameless.has(id) ? undefined : object), this.#env(id));
    });
    return STAGED.getByName(realName);
  }
}

function named(ctx: DurableObjectState, name: string | undefined): object {
  const id = { name, toString: () => ctx.id.toString() };
  return new Proxy(ctx, {
    get(_, key) {
      const member = key === "id" ? id : Reflect.get(ctx, key);
      return typeof member === "function" ? member.bind(ctx) : member;
    },
  });
}

export const counter = defineStateMachine({
  initial: () => ({ count: 0 }),
  commands: {
    add: (state, by: number) => (state.count += by),
    /** Returns a result that is too large to be stored for a retry. */
    addLoudly: (state) => "!".repeat(300_000 * ++state.count),
    refuse(_, status: number) {
      throw new RaftLiteError("taken", "1A is taken", { status });
    },
    fail() {
      throw new TypeError("a bug");
    },
    double: { since: 2, handle: (state) => (state.count *= 2) },
  },
  reads: {
    count: (state: { count: number }) => state.count,
    secret() {
      throw new RaftLiteError("private", "not for you", { status: 403 });
    },
  },
});

/** The status and the code of an error, as in `404 no-group`. */
export function problemOf({ status, headers, json }: Reply): string {
  return `${status} ${headers.get("raft-code") ?? json().code}`;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
