import { RaftLiteError } from "../shared/errors.ts";
import { webHost } from "../shared/http/host.ts";
import { httpError } from "../shared/http/http-error.ts";
import { errorReply } from "../shared/http/reply.ts";
import type { AlarmReason } from "../shared/node/node-options.ts";
import { NOT_A_MEMBER } from "../shared/node/peers/discovery/open-slots.ts";
import { REMOVED } from "../shared/node/peers/identity/peer-refusals.ts";
import type { ExchangeBody, TransportReply } from "../shared/node/ports.ts";
import type { EmbeddedNode } from "../shared/node/requests/embedded-node.ts";
import type { StateMachine } from "../shared/node/state-machine/state-machine.ts";
import { existingTables } from "../shared/storage/schema.ts";
import { Addresses } from "./addresses.ts";
import { chaosRoutes } from "./chaos.ts";
import { badConfiguration } from "./config.ts";
import {
  BACKSTOP_MS,
  CRASH_DELAY_MS,
  CRASH_RETURN_MS,
  DISCOVERY_WAIT_MS,
  HOLD_BACK_MS,
  WAKE_OTHERS_MS,
} from "./defaults.ts";
import { drain } from "./drain.ts";
import { Failures } from "./failures.ts";
import { LEADER_HEADER, NOT_RUNNING_HEADER, PATH_HEADER } from "./headers.ts";
import type { Environment } from "./load-environment.ts";
import { loadEnvironment } from "./load-environment.ts";
import { ObjectAlarm } from "./object-alarm.ts";
import { ObjectTransport, wholeBuffer } from "./peer-transport.ts";
import type { ObjectState } from "./platform.ts";
import type { ProgramRoutes, RunningNodeParts, RunningObjectNode } from "./running-node.ts";
import { errorLine, openNode } from "./running-node.ts";

/** A key in the object's key-value storage. While it is true, no call starts the node. */
const STOPPED = "stopped";
/** The same for a node that runs without its links to the others. */
const CUT_OFF = "cut-off";

/** For all objects in this isolate, which outlives them. A new isolate takes longer than a backoff. */
const failures = new Failures();

/** Only a node that was evicted goes on as it was. One that was stopped, or has failed, starts like a process. */
type NodeStart = Pick<RunningNodeParts<StateMachine>, "quiet" | "resumesTerm">;

/** The options of the object's class (create-raft-object.ts). */
export interface ObjectNodeOptions<Machine extends StateMachine> {
  readonly binding: string;
  readonly createMachine: () => Machine;
  readonly fetch: ProgramRoutes<Machine> | undefined;
}

/** The node of a Durable Object. The object's name in its namespace is the node's id. */
export class ObjectNode<Machine extends StateMachine> {
  readonly #state: ObjectState;
  readonly #options: ObjectNodeOptions<Machine>;
  #running: RunningObjectNode<Machine> | null = null;
  /** Why the node does not run. */
  #refusal: RaftLiteError | null = null;
  /** The refusal of a node that was removed from its cluster. It is not opened again. */
  #removal: RaftLiteError | null = null;
  /** Settles when the node has been opened. */
  #opening: Promise<void> | null = null;
  /** Settles when the node knows whether it has a slot in the cluster. */
  #discovery: Promise<void> | null = null;
  #environment: Environment | null = null;
  /** There before the first event is delivered. */
  #alarm!: ObjectAlarm;
  #chaos: ((request: Request) => Promise<Response | null>) | null = null;

  constructor(state: ObjectState, env: object, options: ObjectNodeOptions<Machine>) {
    this.#state = state;
    this.#options = options;
    // Events are held back until the node's term, vote and log are in memory again.
    void state.blockConcurrencyWhile(() => this.#restore(env));
  }

  async #restore(env: object): Promise<void> {
    const { storage } = this.#state;
    this.#alarm = new ObjectAlarm(storage, await storage.getAlarm(), (error) => {
      if (this.#running !== null) this.#fail(error);
    });
    const environment = missingSql(this.#state) ?? loadEnvironment(env, this.#options.binding);
    if (environment instanceof RaftLiteError) {
      this.#refusal = environment;
      return;
    }
    this.#environment = environment;
    const { config } = environment;
    if (config.chaos) {
      this.#chaos = chaosRoutes(config, {
        stop: () => this.#stop(),
        start: () => this.#start(),
        crash: () => this.#crash(),
        cut: () => this.#cutOff(true),
        reconnect: () => this.#cutOff(false),
        state: () => ({ stopped: this.#has(STOPPED), cut: this.#has(CUT_OFF) }),
      });
    }
    if (!this.#hasTables) failures.foundEmpty(this.#key);
    const backoffMs = failures.reborn(this.#key, this.#failed(), Date.now());
    if (backoffMs !== null) {
      const why = "the object died without a word, over opening its node or soon after: is its storage full?";
      console.error(`[Node ${this.#id}] ${why} ${nextAttempt(backoffMs)}`);
    }
    // Without a pending alarm the node was quiet. If the alarm itself has just fired, `alarm` wakes the node.
    await this.#openSoon({ quiet: !this.#alarm.isPending, resumesTerm: true });
  }

  get #hasTables(): boolean {
    return existingTables(this.#state.storage.sql).size > 0;
  }

  get #id(): string {
    return this.#state.id.name ?? "";
  }

  /** Identifies the node in `failures`. Not its name, which is unique only within a namespace. */
  get #key(): string {
    return this.#state.id.toString();
  }

  /** Why the node must not run now; null when it may. */
  #obstacle(): RaftLiteError | null {
    // A mistake in the configuration stays as long as this object lives.
    if (this.#environment === null) return this.#refusal;
    const { config } = this.#environment;
    const id = this.#id;
    const listed = config.nodes.find((node) => node.id === id);
    // A member stays one when RAFT_NODES no longer names it. An object that has never been a node has no tables.
    const isNode = listed === undefined ? this.#hasTables : listed.url === null;
    if (!isNode) return httpError(404, "unknown-node", `RAFT_NODES has no object of the name "${id}"`);
    if (this.#has(STOPPED)) return this.#stopped();
    return this.#removal ?? failures.refusal(this.#key, Date.now());
  }

  /**
   * Opens the node unless there is an obstacle. Must be called while events are held back. Resolves when the node runs
   * or cannot run, or after `HOLD_BACK_MS`, so that callers get an answer.
   */
  async #openSoon(start: NodeStart = { quiet: false, resumesTerm: false }): Promise<void> {
    if (this.#running !== null || this.#opening !== null || this.#environment === null) return;
    this.#refusal = this.#obstacle();
    if (this.#refusal !== null) return;
    this.#refusal = this.#unavailable("opening", "is reading its log; ask again in some seconds");
    failures.opening(this.#key, Date.now());
    this.#opening = this.#open(this.#environment, start).finally(() => {
      this.#opening = null;
    });
    await within(HOLD_BACK_MS, this.#opening);
  }

  /** Opens a node again that has failed, once its backoff is over. */
  async #wake(): Promise<void> {
    if (this.#opening !== null || this.#obstacle() !== null) return;
    await this.#state.blockConcurrencyWhile(() => this.#openSoon());
  }

  /** The node for the program around it. Throws the reason when it does not run. */
  get embedded(): EmbeddedNode<Machine> {
    if (this.#running === null) throw this.#refusal ?? this.#failed();
    return this.#running.embedded;
  }

  get leader(): string | null {
    return this.#running?.node.leader ?? null;
  }

  /** Never rejects. */
  async #open({ config, objects }: Environment, start: NodeStart): Promise<void> {
    const { createMachine, fetch } = this.#options;
    const addresses = new Addresses(config);
    const stubOf = (id: string) => {
      const locationHint = config.nodes.find((node) => node.id === id)?.location;
      return objects.getByName(id, { retry: { maxRetries: 0 }, ...(locationHint && { locationHint }) });
    };
    try {
      const running = await openNode({
        id: this.#id,
        config,
        addresses,
        storage: this.#state.storage,
        transport: new ObjectTransport({ addresses, secret: config.secret, stubOf }),
        stateMachine: createMachine(),
        fetch,
        callDepth: this.#alarm,
        ...start,
        onQuiet: () => this.#noteLife(),
        onAlarmReason: (reason) => this.#followAlarmReason(reason),
        onFatal: (error) => this.#fail(error),
      });
      // The user may have stopped the node in the meantime.
      this.#refusal = this.#obstacle();
      if (this.#refusal !== null) return;
      this.#running = running;
      this.#noteLife();
      running.node.cutOff(this.#has(CUT_OFF));
      running.start();
      this.#discover(running);
    } catch (error) {
      this.#refusal = this.#recordFailure(error);
      if (this.#removal === null) this.#alarm.wakeWithin(BACKSTOP_MS);
    }
  }

  /** A new object asks the others whether they have a slot for it, before it answers clients. */
  #discover({ node }: RunningObjectNode<Machine>): void {
    this.#discovery = within(DISCOVERY_WAIT_MS, node.hasLookedAround).then(() => {
      this.#discovery = null;
      this.#noteLife();
    });
  }

  #recordRemoval(): RaftLiteError {
    const why = "was removed from its cluster: take it out of RAFT_NODES. A new node needs a new name";
    this.#removal = this.#unavailable(NOT_A_MEMBER, why);
    failures.forget(this.#key);
    console.log(`[Node ${this.#id}] ${this.#removal.message}`);
    return this.#removal;
  }

  #recordFailure(error: unknown): RaftLiteError {
    if (error instanceof RaftLiteError && error.code === REMOVED) return this.#recordRemoval();
    const refusal = error instanceof RaftLiteError ? error : this.#failed();
    const backoffMs = failures.record(this.#key, refusal, Date.now());
    console.error(`[Node ${this.#id}] ${errorLine(error)} ${nextAttempt(backoffMs)}`);
    return refusal;
  }

  /**
   * The storage failed, or a rule of Raft did not hold. The object ends, and after a backoff starts from its storage.
   */
  #fail(error: unknown): void {
    this.#running = null;
    this.#refusal = this.#recordFailure(error);
    if (this.#removal === null) this.#state.abort("the node has failed");
  }

  /** A quiet node may be evicted at any time, which is no failure. */
  #noteLife(): void {
    if (this.#running === null) return;
    if (this.#running.node.isQuiet) failures.idle(this.#key);
    else failures.running(this.#key, Date.now());
  }

  #followAlarmReason(reason: AlarmReason): void {
    if (this.#running !== null) this.#alarm.follow(reason, this.#running.node.lastEntryTime);
  }

  /** The constructor has already started the node, so this has only to wake it. */
  async alarm(): Promise<void> {
    if (!this.#alarm.ring()) return;
    await this.#wake();
    this.#running?.node.wake();
    void this.#opening?.then(() => this.#running?.node.wake());
    const backoff = failures.refusal(this.#key, Date.now());
    const isBackingOff = backoff !== null && this.#obstacle() === backoff;
    const takesPart = this.#running !== null && !this.#running.node.isOutside;
    if (!takesPart && this.#opening === null && !isBackingOff) this.#alarm.clear();
  }

  /** For the other objects. It cannot be called from outside. */
  async exchange(body: ExchangeBody): Promise<TransportReply | null> {
    if (this.#running === null) await this.#wake();
    if (this.#running === null) return null;
    const reply = await this.#running.node.exchange(body);
    return { status: reply.status, body: wholeBuffer(reply.body) };
  }

  /** Answers clients. The Worker in front calls this with the node's name taken off the path. */
  async fetch(request: Request): Promise<Response> {
    this.#alarm.recordRequest();
    const reply = (await this.#chaos?.(request)) ?? (await this.#answer(request));
    await drain(request);
    const leader = this.#running?.node.leader ?? null;
    if (leader !== null) reply.headers.set(LEADER_HEADER, leader);
    if (this.#running?.node.isOutside) reply.headers.set(NOT_RUNNING_HEADER, "1");
    return reply;
  }

  async #answer(request: Request): Promise<Response> {
    if (this.#running === null) await this.#wake();
    if (this.#discovery !== null) await this.#discovery;
    if (this.#running !== null) {
      return await this.#running.handle(request, request.headers.get(PATH_HEADER) ?? "");
    }
    const reply = errorReply(webHost, request, this.#refusal ?? this.#failed());
    reply.headers.set(NOT_RUNNING_HEADER, "1");
    return reply;
  }

  /** In a quiet cluster the other nodes would not react to the fault, so they are woken first. */
  async #wakeOthers(): Promise<void> {
    if (!this.#running?.node.isQuiet) return;
    this.#running.node.wake();
    await new Promise((resolve) => setTimeout(resolve, WAKE_OTHERS_MS));
  }

  async #stop(): Promise<void> {
    await this.#wakeOthers();
    this.#state.storage.kv.put(STOPPED, true);
    if (this.#running !== null) console.log(`[Node ${this.#id}] Stopped`);
    this.#running?.node.halt();
    this.#running = null;
    this.#refusal = this.#stopped();
    failures.forget(this.#key);
    // A stopped node needs no alarm.
    this.#alarm.clear();
    await this.#state.storage.sync();
  }

  async #start(): Promise<void> {
    this.#state.storage.kv.delete(STOPPED);
    // The node is opened at once, also during a backoff.
    failures.forget(this.#key);
    await this.#state.blockConcurrencyWhile(() => this.#openSoon());
    this.#running?.node.wake();
    await this.#state.storage.sync();
  }

  async #crash(): Promise<void> {
    await this.#wakeOthers();
    if (this.#running !== null) this.#alarm.wakeWithin(CRASH_RETURN_MS);
    await this.#state.storage.sync();
    failures.forget(this.#key);
    setTimeout(() => this.#state.abort("crashed as asked for by chaos/crash"), CRASH_DELAY_MS);
  }

  async #cutOff(isCutOff: boolean): Promise<void> {
    await this.#wakeOthers();
    this.#state.storage.kv.put(CUT_OFF, isCutOff);
    this.#running?.node.cutOff(isCutOff);
    await this.#state.storage.sync();
  }

  /** Without RAFT_CHAOS a stored fault does not count, because no route could end it. */
  #has(fault: typeof STOPPED | typeof CUT_OFF): boolean {
    return this.#chaos !== null && this.#state.storage.kv.get(fault) === true;
  }

  #stopped(): RaftLiteError {
    // A page that finds all nodes stopped learns from this which ones it can start.
    const nodes = this.#environment?.config.nodes.map(({ id }) => id);
    return this.#unavailable("stopped", `is stopped, until POST /${this.#id}/chaos/start`, { nodes });
  }

  #failed(): RaftLiteError {
    return this.#unavailable("failed", "has failed, and tries again by itself; the log says why");
  }

  #unavailable(code: string, why: string, more: object = {}): RaftLiteError {
    return httpError(503, code, `node ${this.#id} ${why}`, { outcome: "none", ...more });
  }
}

/** The error for a class without SQL. Its objects have a storage too, but its methods throw. */
function missingSql({ storage }: ObjectState): RaftLiteError | null {
  try {
    storage.sql.exec("SELECT 1").toArray();
    return null;
  } catch (error) {
    // Any other error will come again when the log is opened.
    if (!/SQL is not enabled/.test(String(error))) return null;
    const problem = badConfiguration(
      "the class of the objects has no SQL: name it in new_sqlite_classes under [[migrations]] in wrangler.toml, not in " +
        "new_classes; one that was deployed without must be deployed under another name",
    );
    console.error(`raft-lite: ${problem.message}`);
    return problem;
  }
}

function nextAttempt(backoffMs: number): string {
  return `(next attempt in ${backoffMs / 1000} s)`;
}

/** Resolves when `work` has ended, or after `limitMs`. */
async function within(limitMs: number, work: Promise<void>): Promise<void> {
  const { promise: limit, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, limitMs);
  await Promise.race([work, limit]);
  clearTimeout(timer);
}
