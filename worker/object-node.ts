import { RaftLiteError } from "../shared/errors.ts";
import { webHost } from "../shared/http/host.ts";
import { httpError } from "../shared/http/http-error.ts";
import { errorReply, publicError } from "../shared/http/reply.ts";
import type { AlarmReason } from "../shared/node/node-options.ts";
import { NOT_A_MEMBER } from "../shared/node/peers/discovery/open-slots.ts";
import { REMOVED } from "../shared/node/peers/identity/peer-refusals.ts";
import type { ExchangeBody, TransportReply } from "../shared/node/ports.ts";
import type { EmbeddedNode } from "../shared/node/requests/embedded-node.ts";
import type { StateMachine } from "../shared/node/state-machine/state-machine.ts";
import { printable } from "../shared/printable.ts";
import { existingTables } from "../shared/storage/schema.ts";
import { Addresses } from "./addresses.ts";
import { alarmFailuresIn } from "./alarm-failures.ts";
import { ObjectChaos } from "./chaos.ts";
import {
  BACKSTOP_MS,
  DISCOVERY_WAIT_MS,
  HOLD_BACK_MS,
  SHORT_BACKOFF_MS,
  SMALL_STORAGE_BYTES,
} from "./defaults.ts";
import { drain } from "./drain.ts";
import { Failures } from "./failures.ts";
import { withGroupAdvice } from "./group-advice.ts";
import { LEADER_HEADER, NOT_RUNNING_HEADER, PATH_HEADER } from "./headers.ts";
import type { Environment } from "./load-environment.ts";
import { loadEnvironment, missingSql } from "./load-environment.ts";
import { ObjectAlarm } from "./object-alarm.ts";
import type { ObjectIdentity } from "./object-identity.ts";
import { identifyNode } from "./object-identity.ts";
import { keepLearnedName, namelessError, nameOfMember, nameOfNode } from "./object-name.ts";
import { ObjectTransport, wholeBuffer } from "./peer-transport.ts";
import type { ObjectState } from "./platform.ts";
import type { ProgramRoutes, RunningNodeParts, RunningObjectNode } from "./running-node.ts";
import { errorLine, openNode } from "./running-node.ts";
import { within } from "./within.ts";

/** For all objects in this isolate, which outlives them. A new isolate takes longer than a backoff. */
const failures = new Failures();

/** A key in the object's key-value storage: when the alarm first rang while the node could not tell the program's time. */
const UNANSWERED_SINCE = "alarm-unanswered-since";

/** Only a node that was evicted goes on as it was. One that was stopped, or has failed, starts like a process. */
type NodeStart = Pick<RunningNodeParts<StateMachine>, "quiet" | "resumesTerm">;

/** The options of the object's class (create-raft-object.ts). */
export interface ObjectNodeOptions<Machine extends StateMachine> {
  readonly binding: string;
  readonly createMachine: () => Machine;
  readonly fetch: ProgramRoutes<Machine> | undefined;
  /** Runs at the leader while the alarm of an object is due. */
  readonly alarm?: ((node: EmbeddedNode<Machine>) => unknown) | undefined;
  /** Left out: the object is a node of the single cluster. May throw. */
  readonly identify?: (environment: Environment, name: string) => ObjectIdentity;
  /** Sees a client's request before the node, unless the object is absent. null: the node is to answer. May throw. */
  readonly intercept?: (request: Request) => Promise<Response | null>;
  /** The chaos routes have stopped the node. */
  readonly onStopped?: () => void;
}

/** The node of a Durable Object, in the single cluster or in a group. */
export class ObjectNode<Machine extends StateMachine> {
  readonly #state: ObjectState;
  readonly #env: object;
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
  /** null: there is a mistake in the configuration, which stays as long as this object lives, or it lacks its name. */
  #identity: ObjectIdentity | null = null;
  /** A member of a group that has no tables. Its node is not opened before `found`. */
  #isBlank = false;
  /** There before the first event is delivered. */
  #alarm!: ObjectAlarm;
  /** null without RAFT_CHAOS. A stored fault does not count then, because no route could end it. */
  #chaos: ObjectChaos | null = null;

  constructor(state: ObjectState, env: object, options: ObjectNodeOptions<Machine>) {
    this.#state = state;
    this.#env = env;
    this.#options = options;
    // Events are held back until the node's term, vote and log are in memory again.
    void state.blockConcurrencyWhile(() => this.#restore());
  }

  async #restore(): Promise<void> {
    const { storage } = this.#state;
    const onError = (error: unknown) => {
      if (this.#running !== null) this.#fail(error);
    };
    const mayBeProgram =
      this.#options.alarm !== undefined && missingSql(this.#state) === null && this.#hasTables;
    this.#alarm = new ObjectAlarm(storage, await storage.getAlarm(), onError, mayBeProgram);
    await this.#begin();
  }

  /** Whether the object was opened by its id, and cannot serve before a caller has told its name. */
  get isNameless(): boolean {
    return this.#identity === null && this.#state.id.name === undefined;
  }

  async learnName(name: string | null | undefined): Promise<void> {
    if (name) await this.#state.blockConcurrencyWhile(() => this.#begin(name));
  }

  /** Must be called while events are held back. */
  async #begin(toldName?: string): Promise<void> {
    if (this.#identity !== null) return;
    const { storage } = this.#state;
    const identity = this.#identify(toldName);
    if (identity === null) return;
    this.#identity = identity;
    this.#refusal = null;
    if (identity.config.chaos) {
      this.#chaos = new ObjectChaos(this.#state, identity.config, this.#alarm, {
        node: () => this.#running?.node ?? null,
        stop: () => this.#stop(),
        start: () => this.#state.blockConcurrencyWhile(() => this.#openSoon()),
        forgetFailures: () => failures.forget(this.#key),
      });
    }
    const isEmpty = !this.#hasTables;
    this.#isBlank = isEmpty && identity.group !== undefined;
    if (isEmpty) failures.foundEmpty(this.#key);
    const longestMs = storage.sql.databaseSize < SMALL_STORAGE_BYTES ? SHORT_BACKOFF_MS : undefined;
    const backoffMs = failures.reborn(this.#key, this.#failed(), Date.now(), longestMs);
    if (backoffMs !== null) {
      const why = "the object died without a word, over opening its node or soon after: is its storage full?";
      this.#log("error", `${why} ${nextAttempt(backoffMs)}`);
    }
    // Without a pending alarm the node was quiet. If the alarm itself has just fired, `alarm` wakes the node.
    await this.#openSoon({ quiet: !this.#alarm.isPending, resumesTerm: true });
  }

  #identify(toldName: string | undefined): ObjectIdentity | null {
    const { binding, identify } = this.#options;
    try {
      const environment = missingSql(this.#state) ?? loadEnvironment(this.#env, binding);
      if (environment instanceof RaftLiteError) throw environment;
      if (identify === undefined)
        return identifyNode(environment, nameOfNode(this.#state, environment) ?? "");
      const name = nameOfMember(this.#state) ?? toldName;
      if (name === undefined) throw namelessError();
      return identify(environment, name);
    } catch (error) {
      if (!(error instanceof RaftLiteError)) console.error(`raft-lite: ${errorLine(error)}`);
      this.#refusal = publicError(error);
      return null;
    }
  }

  /** Throws the mistake in the configuration, if there is one. */
  get identity(): ObjectIdentity {
    if (this.#identity === null) throw this.#refusal;
    return this.#identity;
  }

  get callDepth(): ObjectAlarm {
    return this.#alarm;
  }

  get isBlank(): boolean {
    return this.#isBlank;
  }

  get isCutOff(): boolean {
    return this.#chaos?.isCutOff === true;
  }

  /** Why the object answers nothing at all: it is configured wrongly, or stopped. */
  get absence(): RaftLiteError | null {
    if (this.#identity === null) return this.#refusal;
    return this.#chaos?.isStopped ? this.#stopped() : null;
  }

  /** Has a blank member write its tables and the group's first entry. */
  async found(): Promise<void> {
    if (!this.#isBlank) return;
    this.#isBlank = false;
    await this.#state.blockConcurrencyWhile(() => this.#openSoon({ quiet: true, resumesTerm: true }));
  }

  /** The node, which is opened again if its backoff is over. Throws the reason when it does not run. */
  async running(): Promise<RunningObjectNode<Machine>> {
    if (this.#running === null) await this.#wake();
    if (this.#running === null) throw this.#refusal ?? this.#failed();
    return this.#running;
  }

  get #hasTables(): boolean {
    return existingTables(this.#state.storage.sql).size > 0;
  }

  get #id(): string {
    return this.#identity?.id ?? "";
  }

  #log(level: "log" | "error", line: string): void {
    console[level](`[Node ${printable(this.#identity?.label ?? "")}] ${line}`);
  }

  /** Identifies the node in `failures`. Not its name, which is unique only within a namespace. */
  get #key(): string {
    return this.#state.id.toString();
  }

  /** Why the node must not run now; null when it may. */
  #obstacle(): RaftLiteError | null {
    if (this.#identity === null) return this.#refusal;
    const { id, config } = this.#identity;
    const listed = config.nodes.find((node) => node.id === id);
    // A member stays one when RAFT_NODES no longer names it. An object that has never been a node has no tables.
    const isNode = listed === undefined ? this.#hasTables : listed.url === null;
    if (!isNode) return httpError(404, "unknown-node", `RAFT_NODES has no object of the name "${id}"`);
    return this.absence ?? this.#removal ?? failures.refusal(this.#key, Date.now());
  }

  /**
   * Opens the node unless there is an obstacle. Must be called while events are held back. Resolves when the node runs
   * or cannot run, or after `HOLD_BACK_MS`, so that callers get an answer.
   */
  async #openSoon(start: NodeStart = { quiet: false, resumesTerm: false }): Promise<void> {
    if (this.#running !== null || this.#opening !== null || this.#identity === null || this.#isBlank) return;
    this.#refusal = this.#obstacle();
    if (this.#refusal !== null) return;
    this.#refusal = this.#unavailable("opening", "is reading its log; ask again in some seconds");
    failures.opening(this.#key, Date.now());
    this.#opening = this.#open(this.#identity, start).finally(() => {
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
  async #open(identity: ObjectIdentity, start: NodeStart): Promise<void> {
    const { createMachine, fetch, alarm } = this.#options;
    const { config, stubOf } = identity;
    const addresses = new Addresses(config);
    try {
      if (identity.group !== undefined) keepLearnedName(this.#state, identity.label);
      const stateMachine = createMachine();
      const running = await openNode({
        identity,
        addresses,
        storage: this.#state.storage,
        transport: new ObjectTransport({ addresses, secret: config.secret, stubOf }),
        stateMachine,
        fetch,
        alarm,
        callDepth: this.#alarm,
        ...start,
        onQuiet: () => this.#noteLife(),
        onAlarmReason: (reason) => this.#followAlarmReason(reason),
        onAlarmTime: (time) => this.#followAlarmTime(time),
        alarmFailures: alarmFailuresIn(this.#state.storage),
        onFatal: (error) => this.#fail(error),
      });
      // The user may have stopped the node in the meantime.
      this.#refusal = this.#obstacle();
      if (this.#refusal !== null) return;
      this.#running = running;
      this.#noteLife();
      running.node.cutOff(this.isCutOff);
      running.start();
      if (stateMachine.runner === undefined) this.#followAlarmTime(null);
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
    this.#alarm.setProgramTime(null);
    this.#log("log", `${this.#removal.message}`);
    return this.#removal;
  }

  #recordFailure(thrown: unknown): RaftLiteError {
    const error = this.#identity?.group === undefined ? thrown : withGroupAdvice(thrown);
    if (error instanceof RaftLiteError && error.code === REMOVED) return this.#recordRemoval();
    const refusal = error instanceof RaftLiteError ? error : this.#failed();
    const backoffMs = failures.record(this.#key, refusal, Date.now());
    this.#log("error", `${errorLine(error)} ${nextAttempt(backoffMs)}`);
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

  #followAlarmTime(time: number | null): void {
    if (this.#running === null) return;
    const { node } = this.#running;
    const { kv } = this.#state.storage;
    if (!this.#alarm.knowsProgramTime && kv.get(UNANSWERED_SINCE) !== undefined) kv.delete(UNANSWERED_SINCE);
    // It has started quiet, although its peers expect it. A hibernating node waits for its alarm.
    if (this.#alarm.setProgramTime(time) && !node.hibernates) node.wake();
  }

  /** See `ObjectAlarm.ring`. A node that cannot run keeps ringing, because only a start after the repair finds its time. */
  #dueSince(): number {
    if (this.#alarm.knowsProgramTime) return this.#running?.node.lastEntryTime ?? 0;
    const { kv } = this.#state.storage;
    if (kv.get(UNANSWERED_SINCE) === undefined) kv.put(UNANSWERED_SINCE, Date.now());
    return kv.get(UNANSWERED_SINCE) as number;
  }

  /** The constructor has already started the node, so this has only to wake it. The program's alarm runs nowhere else. */
  async alarm(): Promise<void> {
    // The platform repeats the alarm in a new instance, which gets the name that the alarm was set with.
    if (this.#lacksName) return this.#state.abort("the alarm needs the object's name");
    if (!this.#alarm.ring(this.#dueSince())) return;
    await this.#wake();
    this.#running?.node.wake();
    const opened = this.#opening?.then(() => this.#running?.node.wake());
    const backoff = failures.refusal(this.#key, Date.now());
    const isBackingOff = backoff !== null && this.#obstacle() === backoff;
    const takesPart = this.#running !== null && !this.#running.node.isOutside;
    if (!takesPart && this.#opening === null && !isBackingOff) this.#alarm.clear();
    if (this.#options.alarm !== undefined) await opened;
    await this.#running?.node.ringAlarm();
  }

  /** A member of a group has data, and no name by which to open it. */
  get #lacksName(): boolean {
    const isMember = this.#options.identify !== undefined;
    return isMember && this.isNameless && this.#hasTables && nameOfMember(this.#state) === undefined;
  }

  /** For the other objects. It cannot be called from outside. */
  async exchange(body: ExchangeBody): Promise<TransportReply | null> {
    if (this.#isBlank && this.absence === null && !this.isCutOff) await this.found();
    if (this.#running === null) await this.#wake();
    if (this.#running === null) return null;
    const reply = await this.#running.node.exchange(body);
    return { status: reply.status, body: wholeBuffer(reply.body) };
  }

  /** Answers clients. The Worker in front calls this with the node's name taken off the path. */
  async fetch(request: Request): Promise<Response> {
    this.#alarm.recordRequest();
    const reply = (await this.#chaos?.answer(request)) ?? (await this.#answer(request));
    await drain(request);
    const leader = this.#running?.node.leader ?? null;
    if (leader !== null) reply.headers.set(LEADER_HEADER, leader);
    if (this.#running?.node.isOutside) reply.headers.set(NOT_RUNNING_HEADER, "1");
    return reply;
  }

  async #answer(request: Request): Promise<Response> {
    const { intercept } = this.#options;
    if (intercept !== undefined && this.absence === null) {
      const reply = await intercept(request).catch((error: unknown) => errorReply(webHost, request, error));
      if (reply !== null) return reply;
    }
    if (this.#running === null) await this.#wake();
    if (this.#discovery !== null) await this.#discovery;
    if (this.#running !== null) {
      return await this.#running.handle(request, request.headers.get(PATH_HEADER) ?? "");
    }
    const reply = errorReply(webHost, request, this.absence ?? this.#refusal ?? this.#failed());
    reply.headers.set(NOT_RUNNING_HEADER, "1");
    return reply;
  }

  #stop(): void {
    if (this.#running !== null) this.#log("log", "Stopped");
    this.#running?.node.halt();
    this.#running = null;
    this.#refusal = this.#stopped();
    this.#options.onStopped?.();
  }

  #stopped(): RaftLiteError {
    // A page that finds all nodes stopped learns from this which ones it can start.
    const nodes = this.#identity?.config.nodes.map(({ id }) => id);
    const base = this.#identity?.group === undefined ? "" : "…";
    return this.#unavailable("stopped", `is stopped, until POST ${base}/${this.#id}/chaos/start`, { nodes });
  }

  #failed(): RaftLiteError {
    return this.#unavailable("failed", "has failed, and tries again by itself; the log says why");
  }

  #unavailable(code: string, why: string, more: object = {}): RaftLiteError {
    return httpError(503, code, `node ${this.#id} ${why}`, { outcome: "none", ...more });
  }
}

function nextAttempt(backoffMs: number): string {
  return `(next attempt in ${backoffMs / 1000} s)`;
}
