import type { RaftLiteError } from "../errors.ts";
import type { Configuration, LogIndex, NodeId } from "../raft/types.ts";
import type { NodeMessage } from "./messages.ts";
import type { RpcFailed } from "./turns.ts";

/** For `dueAt` and `pollAt`: the service is not called. */
export const NEVER: number = Number.POSITIVE_INFINITY;
/** For `dueAt`: `run` is called as soon as possible. */
export const AT_ONCE: number = Number.NEGATIVE_INFINITY;
/** For `pollAt`: `poll` is called in every turn. */
export const EVERY_TURN: number = Number.NEGATIVE_INFINITY;
/** For `awaitedIndex`: `applied` is called in every turn, even if no entry was applied. */
export const ANY_INDEX: LogIndex = 0;

/** What happens at a replica. A peer's message is an event too, under the name of its type. */
interface ReplicaEvents extends MessageEvents {
  /** The leader, the term or this node's leadership has changed. Also fires in the first turn. */
  leader(change: { readonly isSameTerm: boolean }, now: number): void;
  /** The node has quiesced. This may be its last turn before it is evicted. */
  quiesced(now: number): void;
  /** The core's deadline has passed, which at a leader precedes each heartbeat. */
  deadline(now: number): void;
  /** The newest configuration in the log has changed. */
  configuration(): void;
  /** A configuration is committed. */
  configurationCommitted(configuration: Configuration): void;
  /** An entry that raises the cluster version or the state machine's version is applied. */
  versionRaised(): void;
  /** A leader has replaced the log from `index` on. */
  truncated(index: LogIndex): void;
  /** The state and the log up to `index` are about to be erased. Close everything that reads them. */
  erasing(index: LogIndex): void;
  /** This program is too old for the next entry, so nothing more will be applied. */
  applyingStopped(): void;
  /** A follower lacks an entry that it had acknowledged. */
  followerLostEntry(follower: NodeId, index: LogIndex): void;
  /** An RPC from a send queue has ended without a usable response. */
  rpcFailed(failure: RpcFailed, now: number): void;
  /** The disk space is up to date: ten times a second, and in each turn of a quiesced node. */
  diskMeasured(now: number): void;
  /** A turn begins. No input has been handled yet. */
  turnStart(now: number): void;
  /** A turn ends. What the host writes now becomes durable together with the turn's entries. */
  turnEnd(): void;
  /** The host's alarm has rung. The host waits for the promise, which must not reject. */
  hostAlarm(): Promise<void>;
  /** The node cannot serve clients. Reject all pending requests, each with the error for its known outcome. */
  reject(errorOf: ErrorOf): void;
  /** The node no longer accepts requests, and waits for the pending ones before it stops. */
  draining(): void;
}

type MessageEvents = {
  [Type in NodeMessage["type"]]: (message: Extract<NodeMessage, { type: Type }>, now: number) => void;
};

export type ErrorOf = (outcome: "none" | "unknown") => RaftLiteError;
export type EventHandlers = Partial<ReplicaEvents>;

/**
 * A feature that runs in the replica's loop. It declares only the members that it needs. Times are monotonic. The loop reads
 * the numbers in every turn, so plain fields are cheapest. After changing one outside a turn, call `Turns.schedule`.
 */
export interface Service {
  readonly on?: EventHandlers;
  /** The loop runs a turn at this time, and calls `run` after the core's own deadline. */
  readonly dueAt?: number;
  run?(now: number): void;
  /** `poll` is called in each turn from this time on, after the turn's input. It causes no turn, and so wakes nothing. */
  readonly pollAt?: number;
  poll?(now: number): void;
  /** `applied` is called in each turn in which the applied index is at least this. Null: it is not called. */
  readonly awaitedIndex?: LogIndex | null;
  applied?(now: number): void;
  /** The number of clients' requests that wait here for a leader or a commit. They wake a quiesced cluster. */
  readonly waiting?: number;
  /** Whether the cluster must not quiesce. A quiesced node may be evicted from memory, and its timers with it. */
  readonly keepsAwake?: boolean;
}

type Having<Name extends keyof Service> = Service & Required<Pick<Service, Name>>;
type Handler = (...values: unknown[]) => unknown;

/** The services of one replica. They are called in the order in which they were attached. */
export class Services {
  #all: readonly Service[] = [];
  #timed: readonly Having<"dueAt">[] = [];
  #running: readonly Having<"dueAt" | "run">[] = [];
  #polling: readonly Having<"pollAt" | "poll">[] = [];
  #awaiting: readonly Having<"awaitedIndex" | "applied">[] = [];
  #withRequests: readonly Having<"waiting">[] = [];
  #keepingAwake: readonly Having<"keepsAwake">[] = [];
  #handlers = new Map<string, Handler[]>();

  attach<Attached extends Service>(service: Attached): Attached {
    this.#index([...this.#all, service]);
    return service;
  }

  detach(service: Service): void {
    this.#index(this.#all.filter((one) => one !== service));
  }

  /** Replaces the lists instead of changing them, because a service may attach another while the loop calls it. */
  #index(all: readonly Service[]): void {
    const having = <Name extends keyof Service>(name: Name) =>
      all.filter((service) => name in service) as Required<Service>[];
    this.#all = all;
    this.#timed = having("dueAt");
    this.#running = having("run");
    this.#polling = having("poll");
    this.#awaiting = having("applied");
    this.#withRequests = having("waiting");
    this.#keepingAwake = having("keepsAwake");
    this.#handlers = new Map();
    for (const { on } of having("on"))
      for (const [event, handler] of Object.entries(on))
        this.#handlers.getOrInsert(event, []).push(handler as Handler);
  }

  emit<Event extends keyof ReplicaEvents>(event: Event, ...values: Parameters<ReplicaEvents[Event]>): void {
    const handlers = this.#handlers.get(event);
    if (handlers !== undefined) for (const handler of handlers) handler(...values);
  }

  deliver(message: NodeMessage, now: number): void {
    const handlers = this.#handlers.get(message.type);
    if (handlers !== undefined) for (const handler of handlers) handler(message, now);
  }

  get usesHostAlarm(): boolean {
    return this.#handlers.has("hostAlarm");
  }

  async ringHostAlarm(): Promise<void> {
    for (const handler of this.#handlers.get("hostAlarm") ?? []) await handler();
  }

  get dueAt(): number {
    let dueAt = NEVER;
    for (const service of this.#timed) dueAt = Math.min(dueAt, service.dueAt);
    return dueAt;
  }

  run(now: number): void {
    for (const service of this.#running) if (now >= service.dueAt) service.run(now);
  }

  poll(now: number): void {
    for (const service of this.#polling) if (now >= service.pollAt) service.poll(now);
  }

  applied(index: LogIndex, now: number): void {
    for (const service of this.#awaiting)
      if (service.awaitedIndex !== null && index >= service.awaitedIndex) service.applied(now);
  }

  get waiting(): number {
    let waiting = 0;
    for (const service of this.#withRequests) waiting += service.waiting;
    return waiting;
  }

  get keepsAwake(): boolean {
    return this.#keepingAwake.some((service) => service.keepsAwake);
  }
}
