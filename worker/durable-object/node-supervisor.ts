import type { ErrorCode } from "../../shared/error-codes.ts";
import { hasCode, RaftLiteError } from "../../shared/errors.ts";
import { limitError } from "../../shared/groups/platform-error.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { NOT_A_MEMBER, REMOVED } from "../../shared/membership/identity/peer-refusals.ts";
import type { NodeOptions } from "../../shared/membership/node-options.ts";
import type { EmbeddedNode } from "../../shared/node/embedded-node.ts";
import type { AlarmReason } from "../../shared/replica/options.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { existingTables } from "../../shared/storage/schema.ts";
import { printable } from "../../shared/text/printable.ts";
import {
  BACKSTOP_MS,
  DISCOVERY_WAIT_MS,
  HOLD_BACK_MS,
  SHORT_BACKOFF_MS,
  SMALL_STORAGE_BYTES,
} from "../config/defaults.ts";
import { Addresses } from "../peers/addresses.ts";
import { DurableObjectTransport } from "../peers/peer-transport.ts";
import type { PlatformState, PlatformStorage } from "../platform/platform-types.ts";
import { withTimeout } from "../platform/with-timeout.ts";
import type { DurableObjectAlarm } from "./alarm.ts";
import { DurableObjectChaos } from "./chaos.ts";
import { runWithDepth } from "./depth-context.ts";
import { Failures } from "./failures.ts";
import { withGroupAdvice } from "./group-advice.ts";
import type { EdgeIdentity } from "./identity.ts";
import { LeaderLoss } from "./leader-loss.ts";
import { keepLearnedName } from "./name.ts";
import { openingSlices } from "./opening-slices.ts";
import type { ProgramRoutes, RunningEdgeNode, RunningNodeParts } from "./running-node.ts";
import { errorLine, openNode } from "./running-node.ts";

const ALARM_FAILURES_KEY = "alarm-failures";

/**
 * The failure history of all Durable Objects in this isolate. It is a module variable, so that it survives the reset of a
 * Durable Object. Losing it with the isolate is harmless, because starting a new isolate takes longer than a backoff.
 */
const failures = new Failures();

/**
 * The storage key for the time since which alarms have fired without a running node to handle them. The delay between the
 * alarm's retries grows from that time.
 */
const UNANSWERED_SINCE = "alarm-unanswered-since";

/**
 * How a node starts. After an eviction it may continue as before: quiesced, and in its old role. After a stop or a
 * failure both fields are false, and it starts like a new process.
 */
type NodeStart = Pick<RunningNodeParts<StateMachine>, "quiet" | "resumesTerm">;

export interface SupervisorOptions<Machine extends StateMachine> {
  readonly createMachine: () => Machine;
  readonly fetch: ProgramRoutes<Machine> | undefined;
  /** Runs on the leader while the `alarmAt` of a `defineObject` object is due. */
  readonly alarm?: ((node: EmbeddedNode<Machine>) => unknown) | undefined;
  /** Called when a chaos route has stopped the node, or the node has failed. */
  readonly onEnded?: (how: "is stopped" | "has failed") => void;
}

/** Opens the node of one Durable Object, and opens it again after a stop or a failure. */
export class NodeSupervisor<Machine extends StateMachine> {
  readonly identity: EdgeIdentity;
  /**
   * The fault injector, or null without RAFT_CHAOS. In that case a stored injected fault is ignored, because no route could
   * clear it.
   */
  readonly chaos: DurableObjectChaos | null = null;
  readonly #state: PlatformState;
  readonly #alarm: DurableObjectAlarm;
  readonly #options: SupervisorOptions<Machine>;
  #running: RunningEdgeNode<Machine> | null = null;
  /** Why the node is not running. */
  #refusal: RaftLiteError | null = null;
  /** The error for requests to a node that was removed from its cluster. Once it is set, the node is never opened again. */
  #removal: RaftLiteError | null = null;
  /** Settles when the node has been opened. */
  #opening: Promise<void> | null = null;
  #discovery: Promise<void> | null = null;
  /** The latest run of the program's alarm. */
  #run: Promise<void> | undefined;
  #hasStarted = false;
  #isBlank = false;

  constructor(
    state: PlatformState,
    identity: EdgeIdentity,
    alarm: DurableObjectAlarm,
    options: SupervisorOptions<Machine>,
  ) {
    this.identity = identity;
    this.#state = state;
    this.#alarm = alarm;
    this.#options = options;
    if (!identity.config.chaos) return;
    this.chaos = new DurableObjectChaos(state, identity.config, alarm, {
      node: () => this.#running?.node ?? null,
      stop: () => this.#stop(),
      start: () => state.blockConcurrencyWhile(() => this.#openSoon()),
      forgetFailures: () => this.forgetFailures(),
      log: (line) => this.#log("log", line),
    });
  }

  /** Whether `start` has been called. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** Whether the node has failed lately, also in an earlier instance of the Durable Object. */
  get hasFailed(): boolean {
    return failures.hasFailed(this.#key, Date.now());
  }

  /** Whether this group member has no tables yet. Its node stays closed until `bootstrap`. */
  get isBlank(): boolean {
    return this.#isBlank;
  }

  /** The running node, or null. */
  get running(): RunningEdgeNode<Machine> | null {
    return this.#running;
  }

  /** The error that says why the node is not running. */
  get refusal(): RaftLiteError {
    return this.stopped ?? this.#refusal ?? this.#failed();
  }

  /** Settles when a new node has learned whether the cluster has a voter slot for it. null afterwards. */
  get discovery(): Promise<void> | null {
    return this.#discovery;
  }

  /** The error for requests while a chaos route has stopped the node; otherwise null. */
  get stopped(): RaftLiteError | null {
    if (!this.chaos?.isStopped) return null;
    const { id, config, group } = this.identity;
    // List the nodes, so that the web page can offer to start them even if all are stopped.
    const nodes = config.nodes.map((node) => node.id);
    const base = group === undefined ? "" : "…";
    return this.#unavailable("stopped", `is stopped; start it with POST ${base}/${id}/chaos/start`, {
      nodes,
    });
  }

  /** Opens the node for the first time in this Durable Object instance. Call it inside `blockConcurrencyWhile`. */
  async start(): Promise<void> {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    const isEmpty = !this.#hasTables;
    this.#isBlank = isEmpty && this.identity.group !== undefined;
    if (isEmpty) failures.foundEmpty(this.#key);
    const maxMs = this.#state.storage.sql.databaseSize < SMALL_STORAGE_BYTES ? SHORT_BACKOFF_MS : undefined;
    const backoffMs = failures.recordRestart(this.#key, this.#failed(), Date.now(), maxMs);
    if (backoffMs !== null) {
      const why =
        "the Durable Object crashed without an error during or shortly after startup; check whether its storage is full";
      this.#log("error", `${why} ${nextAttempt(backoffMs)}`);
    }
    // A node that must keep running sets an alarm to wake itself after an eviction. So if no such alarm is pending, start
    // quiesced. If the alarm is missing only because it has just fired, `fire` wakes the node next.
    await this.#openSoon({ quiet: !this.#alarm.isPending, resumesTerm: true });
  }

  /** Initializes a group's member that has no tables yet: creates the tables and writes the group's first entry. */
  async bootstrap(): Promise<void> {
    if (!this.#isBlank) return;
    this.#isBlank = false;
    await this.#state.blockConcurrencyWhile(() => this.#openSoon({ quiet: true, resumesTerm: true }));
  }

  /** Reopens a failed node, if its backoff is over. */
  async reopen(): Promise<void> {
    if (this.#opening !== null || this.#obstacle() !== null) return;
    await this.#state.blockConcurrencyWhile(() => this.#openSoon());
  }

  /**
   * Handles the Durable Object's alarm: wakes the node, which has already been started. This is the only place that runs the
   * program's `alarm` callback.
   */
  async fire(): Promise<void> {
    if (!this.#alarm.fire(this.#dueSince())) return await this.#alarm.awaitRun(this.#run);
    await this.reopen();
    this.#running?.node.wake();
    const opened = this.#opening?.then(() => this.#running?.node.wake());
    const backoff = failures.refusal(this.#key, Date.now());
    const isBackingOff = backoff !== null && this.#obstacle() === backoff;
    const takesPart = this.#running !== null && !this.#running.node.isOutside;
    if (!takesPart && this.#opening === null && !isBackingOff) this.#alarm.clear();
    if (this.#options.alarm !== undefined || !this.#alarm.knowsProgramTime) await opened;
    this.#run = this.#running?.node.ringAlarm();
    await this.#alarm.awaitRun(this.#run);
  }

  /**
   * Handles a storage failure or a violated Raft invariant. Aborts the Durable Object, which restarts from its storage after
   * a backoff.
   */
  fail(error: unknown): void {
    this.#running = null;
    this.#refusal = this.#recordFailure(error);
    if (this.#removal === null) this.#state.abort("the node has failed");
  }

  /** Clears the backoff. If the Durable Object ends now, that does not count as a failure either. */
  forgetFailures(): void {
    failures.forget(this.#key);
  }

  get #hasTables(): boolean {
    return existingTables(this.#state.storage.sql).size > 0;
  }

  /** The node's key in `failures`. It is the Durable Object's id, because a name is unique only within a namespace. */
  get #key(): string {
    return this.#state.id.toString();
  }

  #log(level: "log" | "error", line: string): void {
    console[level](`[Node ${printable(this.identity.label)}] ${line}`);
  }

  /** Why the node must not run now; null when it may. */
  #obstacle(): RaftLiteError | null {
    const { id, config } = this.identity;
    const listed = config.nodes.find((node) => node.id === id);
    // A Durable Object that RAFT_NODES does not list is still a node if it has tables, because removal from the list does
    // not end a membership.
    const isNode = listed === undefined ? this.#hasTables : listed.url === null;
    if (!isNode) return httpError(404, "unknown-node", `RAFT_NODES has no Durable Object named "${id}"`);
    return this.stopped ?? this.#removal ?? failures.refusal(this.#key, Date.now());
  }

  /**
   * Opens the node unless `#obstacle` forbids it. Call it inside `blockConcurrencyWhile`. Resolves when the node runs or
   * cannot run, or after `HOLD_BACK_MS` at the latest, so that callers get a response.
   */
  async #openSoon(start: NodeStart = { quiet: false, resumesTerm: false }): Promise<void> {
    if (this.#running !== null || this.#opening !== null || this.#isBlank) return;
    this.#refusal = this.#obstacle();
    if (this.#refusal !== null) return;
    this.#refusal = this.#unavailable("opening", "is loading its log; try again in a few seconds");
    failures.opening(this.#key, Date.now());
    const clockStopped = Promise.withResolvers<void>();
    this.#opening = this.#open(start, openingSlices(clockStopped.resolve)).finally(() => {
      this.#opening = null;
    });
    await withTimeout(HOLD_BACK_MS, Promise.race([this.#opening, clockStopped.promise]));
  }

  /** Opens and starts the node. Never rejects: an error is recorded in `#refusal`. */
  async #open(start: NodeStart, whileOpening: () => Promise<void> | undefined): Promise<void> {
    const { createMachine, fetch, alarm } = this.#options;
    const { identity } = this;
    const { id, config, stubOf, backoff } = identity;
    const addresses = new Addresses(config);
    try {
      if (identity.group !== undefined) keepLearnedName(this.#state, identity.label);
      const stateMachine = createMachine();
      const running = await openNode({
        identity,
        addresses,
        storage: this.#state.storage,
        transport: new DurableObjectTransport({
          addresses,
          secret: config.secret,
          stubOf,
          from: id,
          backoff,
          requestDepth: this.#alarm.requestDepth,
        }),
        stateMachine,
        fetch,
        alarm: alarm && ((node) => runWithDepth(this.#alarm.requestDepth, () => alarm(node))),
        requestDepth: this.#alarm.requestDepth,
        ...start,
        leaderLoss: identity.group === undefined ? new LeaderLoss(this.#state.storage) : undefined,
        whileOpening,
        onQuiesced: () => this.#recordQuiescedOrRunning(),
        onAlarmReason: (reason) => this.#followAlarmReason(reason),
        onAlarmTime: (time) => this.#followAlarmTime(time),
        alarmFailures: alarmFailuresIn(this.#state.storage),
        onFatal: (error) => this.fail(error),
      });
      // Check again, because the user may have stopped the node while it was opening.
      this.#refusal = this.#obstacle();
      if (this.#refusal !== null) return;
      this.#running = running;
      this.#recordQuiescedOrRunning();
      running.node.cutOff(this.chaos?.isCutOff === true);
      running.start();
      this.#discover(running);
    } catch (error) {
      this.#refusal = this.#recordFailure(error);
      if (this.#removal === null) this.#alarm.wakeWithin(BACKSTOP_MS);
    }
  }

  /** Makes clients wait while a new node asks its peers whether the cluster has a voter slot for it. */
  #discover({ node }: RunningEdgeNode<Machine>): void {
    this.#discovery = withTimeout(DISCOVERY_WAIT_MS, node.discoveryDone).then(() => {
      this.#discovery = null;
      this.#recordQuiescedOrRunning();
    });
  }

  #recordRemoval(): RaftLiteError {
    const why = "was removed from its cluster: remove it from RAFT_NODES. A new node needs a new name";
    this.#removal = this.#unavailable(NOT_A_MEMBER, why);
    this.forgetFailures();
    this.#alarm.setProgramTime(null);
    this.#log("log", `${this.#removal.message}`);
    return this.#removal;
  }

  #recordFailure(thrown: unknown): RaftLiteError {
    this.#options.onEnded?.("has failed");
    const error =
      limitError(thrown) ?? (this.identity.group === undefined ? thrown : withGroupAdvice(thrown));
    if (hasCode(error, REMOVED)) return this.#recordRemoval();
    // `failed` tells callers that nothing was changed, so that they try another node.
    const refusal =
      error instanceof RaftLiteError && error.code !== "storage-unavailable" ? error : this.#failed();
    const backoffMs = failures.record(this.#key, refusal, Date.now());
    this.#log("error", `${errorLine(error)} ${nextAttempt(backoffMs)}`);
    return refusal;
  }

  /** Records whether the node is quiesced or running. A quiesced node may be evicted at any time, which is not a failure. */
  #recordQuiescedOrRunning(): void {
    if (this.#running === null) return;
    if (this.#running.node.isQuiesced) failures.idle(this.#key);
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
    // The node started quiesced, assuming that the stored alarm was for the user's `alarmAt` or an expiry. If the alarm
    // turns out to be the node's own wake-up, its peers expect it to run, so wake it now. In a hibernating cluster the node
    // waits for that alarm instead.
    if (this.#alarm.setProgramTime(time, node.lastEntryTime) && !node.hibernates) node.wake();
  }

  /**
   * Returns the earliest time from which the user's alarm counts as overdue. The delay between its retries grows from that
   * time (`DurableObjectAlarm.fire`).
   */
  #dueSince(): number {
    return this.#alarm.knowsProgramTime
      ? (this.#running?.node.lastEntryTime ?? 0)
      : unansweredSince(this.#state);
  }

  #stop(): void {
    if (this.#running !== null) this.#log("log", "Stopped");
    this.#running?.node.halt();
    this.#running = null;
    this.#refusal = this.stopped;
    this.#options.onEnded?.("is stopped");
  }

  #failed(): RaftLiteError {
    return this.#unavailable("failed", "failed and will restart automatically; see the log for details");
  }

  #unavailable(code: ErrorCode, why: string, more: object = {}): RaftLiteError {
    return httpError(503, code, `node ${this.identity.id} ${why}`, { outcome: "none", ...more });
  }
}

/**
 * Returns the time since which alarms have fired while the node could not run, and stores it at the first call. The retry
 * delay grows from that time. The alarm must be retried and not dropped, because only a running node can tell whether the
 * user's `alarmAt` is due.
 */
export function unansweredSince({ storage: { kv } }: PlatformState): number {
  if (kv.get(UNANSWERED_SINCE) === undefined) kv.put(UNANSWERED_SINCE, Date.now());
  return kv.get(UNANSWERED_SINCE) as number;
}

function nextAttempt(backoffMs: number): string {
  return `(next attempt in ${backoffMs / 1000} s)`;
}

/** Keeps `NodeOptions.alarmFailures` in the Durable Object's key-value storage. */
function alarmFailuresIn({ kv }: PlatformStorage): NodeOptions["alarmFailures"] {
  return {
    read(index) {
      const kept = kv.get(ALARM_FAILURES_KEY) as { index: number; count: number } | undefined;
      return kept?.index === index ? kept.count : 0;
    },
    write: (index, count) => kv.put(ALARM_FAILURES_KEY, { index, count }),
  };
}
