import type { RaftLiteError } from "../../errors.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { callOf } from "../../storage/entry.ts";
import type { Due } from "../deadline-queue.ts";
import { DeadlineQueue } from "../deadline-queue.ts";
import type { WriteQueueLimits } from "../defaults.ts";
import { DEFAULT_MAX_WAITING_BYTES, DEFAULT_WRITE_QUEUE_LIMITS } from "../defaults.ts";
import type { DurableView } from "../durable-view.ts";
import type { Availability } from "../neighbors.ts";
import type { Load } from "../observe/load.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Policy } from "../policy.ts";
import type { Clock } from "../ports.ts";
import { MAX_WAITING, queueTimeoutError } from "../refusals.ts";
import type { CommandOutcome, RequestOptions, StartWrite } from "../requests.ts";
import type { EventHandlers, Service } from "../services.ts";
import { EVERY_TURN, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Command } from "../state-machine/command.ts";
import type { Turns } from "../turns.ts";
import type { LoadSample } from "./write-window.ts";
import { WriteWindow } from "./write-window.ts";

interface WriteQueueParts {
  readonly applier: Applier;
  readonly availability: Availability;
  readonly clock: Clock;
  readonly durable: DurableView;
  readonly load: Load;
  readonly options: ReplicaOptions;
  readonly policy: Policy;
  readonly turns: Turns;
}

/** Writing this many bytes costs about as much as one change. */
const BYTES_PER_CHANGE = 1024;
/** The typical size of an operation in a batch. */
const BYTES_PER_OPERATION = 64;
/** Parsing this many bytes takes about 10 ms. The window alone would not bound that, because a write may be refused. */
const PARSED_BYTES_PER_TURN = 512 << 10;
/** For this long after an accepted write has timed out, having spent most of its time in the queue, the node is overloaded. */
const OVERLOAD_MS = 10_000;

export interface QueuedWrite {
  /** An `unparsed` write is a large one that is still a request's body. */
  readonly kind: "small" | "large" | "unparsed";
  readonly bytes: number;
  readonly options: RequestOptions;
  readonly start: StartWrite;
}

interface WaitingWrite extends QueuedWrite, Due {
  readonly resolve: (outcome: Promise<CommandOutcome>) => void;
  readonly reject: (error: RaftLiteError) => void;
}

export interface Tally {
  count: number;
  bytes: number;
}

/**
 * Holds large writes that may wait (`RequestOptions.mayWait`) back before the node accepts them, so that small writes, reads and renewals need
 * not wait for a whole bulk load. Large writes leave in order of arrival, as the `WriteWindow` allows. A small write waits only
 * for the writes that are ahead of it on its own connection.
 *
 * A waiting write has no sequence number and is in no log, so it can always fail with the outcome `none`.
 */
export class WriteQueue implements Service {
  waiting = 0;
  dueAt: number = NEVER;
  pollAt: number = NEVER;
  readonly on: EventHandlers = { reject: (errorOf) => this.#rejectAll(errorOf("none")) };
  /** The waiting writes of each size. They count against separate limits, so that large writes cannot crowd out small ones. */
  readonly large: Tally = { count: 0, bytes: 0 };
  readonly small: Tally = { count: 0, bytes: 0 };
  readonly #parts: WriteQueueParts;
  readonly #limits: WriteQueueLimits;
  readonly #window: WriteWindow;
  #bytesInFlight = 0;
  #overloadedUntil = Number.NEGATIVE_INFINITY;
  readonly #waiting = new DeadlineQueue<WaitingWrite>();
  /** The large writes that may still be accepted, in order of arrival. */
  readonly #line = new Set<WaitingWrite>();
  /** The waiting writes of each connection, in order. The first is always a large one. */
  readonly #ofConnections = new Map<object, Set<WaitingWrite>>();
  /** The waiting writes, by idempotency key. */
  readonly #ofCalls = new Map<string, Set<WaitingWrite>>();

  constructor(parts: WriteQueueParts) {
    this.#parts = parts;
    this.#limits = parts.options.writeQueueLimits ?? DEFAULT_WRITE_QUEUE_LIMITS;
    this.#window = new WriteWindow(this.#limits);
  }

  isLarge(command: Command): boolean {
    const { smallBytes, smallOperations } = this.#limits;
    return (
      command.bytes.length > smallBytes || this.#parts.policy.isLarge?.(command, smallOperations) === true
    );
  }

  /**
   * Returns the kind under which a write must wait here, or null if it need not wait. A small write waits only behind its
   * connection's writes. A write with `waitedMs` has already left the queue.
   */
  lineOf(command: Command, { mayWait, waitedMs, connection }: RequestOptions): "large" | "small" | null {
    if (!mayWait || waitedMs !== undefined) return null;
    if (this.isLarge(command)) return "large";
    return connection !== undefined && this.#ofConnections.has(connection) ? "small" : null;
  }

  /** A small write must have writes ahead of it on its connection. */
  add(queued: QueuedWrite): Promise<CommandOutcome> {
    return new Promise((resolve, reject) => {
      const { connection, call, timeoutMs } = queued.options;
      const write = {
        ...queued,
        deadline: this.#parts.clock.now() + timeoutMs,
        position: -1,
        resolve,
        reject,
      };
      this.#waiting.add(write);
      this.#count(write, 1);
      if (write.kind !== "small") this.#line.add(write);
      if (connection !== undefined)
        this.#ofConnections.getOrInsertComputed(connection, () => new Set()).add(write);
      if (call !== undefined) this.#ofCalls.getOrInsertComputed(call.id, () => new Set()).add(write);
      this.#parts.turns.schedule();
    });
  }

  /** Counts a large command that has left the queue against the window, until it has an outcome. */
  track(command: Command, { timeoutMs, waitedMs = 0 }: RequestOptions, outcome: Promise<unknown>): void {
    const { length } = command.bytes;
    const changes = this.#parts.policy.changesIn?.(command) ?? length / BYTES_PER_OPERATION;
    const cost = changes + Math.ceil(length / BYTES_PER_CHANGE);
    const inFlight = this.#window.begin(cost, this.#takeSample());
    this.#bytesInFlight += length;
    const end = (hasSucceeded: boolean) => (): void => {
      this.#bytesInFlight -= length;
      const sample = this.#takeSample();
      this.#window.end(inFlight, sample, hasSucceeded);
      // `timeoutMs` is the time that was left when the write came out of the queue.
      const hasTimedOut = !hasSucceeded && sample.now >= inFlight.now + timeoutMs;
      if (hasTimedOut && waitedMs > timeoutMs) this.#overloadedUntil = sample.now + OVERLOAD_MS;
      if (this.#line.size > 0) this.#parts.turns.schedule();
    };
    outcome.then(end(true), end(false));
  }

  /** A large command that has left the queue to wait for a cluster version takes memory, but no place in the window. */
  countHeld({ bytes }: Command, outcome: Promise<unknown>): void {
    this.large.bytes += bytes.length;
    const end = (): void => {
      this.large.bytes -= bytes.length;
    };
    outcome.then(end, end);
  }

  /** Rejects the writes that have timed out, and starts those that have room. */
  poll(now: number): void {
    const { availability, durable } = this.#parts;
    for (let due = this.#waiting.takeDue(now); due !== undefined; due = this.#waiting.takeDue(now)) {
      this.#remove(due);
      due.reject(queueTimeoutError(durable.view.leader, availability.whyNoAnswer()));
      this.#leaveLine(due, now);
    }
    let parsedBytes = 0;
    for (const write of this.#line) {
      if (!this.#hasRoom) return;
      if (parsedBytes >= PARSED_BYTES_PER_TURN) {
        this.#parts.turns.schedule();
        return;
      }
      if (!this.#isTooLate(write, now)) {
        if (write.kind === "unparsed") parsedBytes += write.bytes;
        this.#start(write, now);
      }
      this.#leaveLine(write, now);
    }
  }

  /** Answers the waiting retries of a call that has just been applied. */
  noticeApplied({ data }: LogEntry, now: number): void {
    const id = callOf(data.origin)?.id;
    if (id === undefined || this.#parts.applier.dedup.calls.indexOf(id) === undefined) return;
    for (const write of this.#ofCalls.get(id) ?? []) {
      this.#start(write, now);
      this.#leaveLine(write, now);
    }
  }

  #rejectAll(error: RaftLiteError): void {
    for (const write of this.#waiting.takeAll()) {
      this.#count(write, -1);
      write.reject(error);
    }
    this.#line.clear();
    this.#ofConnections.clear();
    this.#ofCalls.clear();
  }

  /** Large writes take at most half of the room for pending commands, which leaves the rest to small ones. */
  get #hasRoom(): boolean {
    const { maxWaitingBytes = DEFAULT_MAX_WAITING_BYTES } = this.#parts.options;
    const window = this.#window;
    return window.isOpen && 2 * window.count < MAX_WAITING && 2 * this.#bytesInFlight < maxWaitingBytes;
  }

  /**
   * Whether to pass over a write, which then times out with the outcome `none`. Under a lasting overload, every write would
   * otherwise be accepted just in time to fail with an unknown outcome.
   */
  #isTooLate({ deadline, options }: WaitingWrite, now: number): boolean {
    if (now >= this.#overloadedUntil || this.#line.size === 1) return false;
    // A write needs twice the last latency, but is never passed over in the first half of its timeout.
    return deadline - now < Math.min(2 * this.#window.latencyMs, options.timeoutMs / 2);
  }

  #takeSample(): LoadSample {
    const { clock, applier, load } = this.#parts;
    const turnWaitMs = load.longestTurnWaitMs;
    load.longestTurnWaitMs = 0;
    return { now: clock.now(), busyMs: load.busyMs(), requests: applier.applied + load.reads, turnWaitMs };
  }

  #start(write: WaitingWrite, now: number): void {
    this.#remove(write);
    const timeoutMs = Math.max(1, write.deadline - now);
    const options = { ...write.options, timeoutMs, waitedMs: write.options.timeoutMs - timeoutMs };
    write.resolve(new Promise((resolve) => resolve(write.start(options))));
  }

  #remove(write: WaitingWrite): void {
    const { call, timeoutMs, timing } = write.options;
    if (timing !== undefined) timing.queuedMs += this.#parts.clock.now() - (write.deadline - timeoutMs);
    this.#waiting.remove(write);
    this.#count(write, -1);
    if (call !== undefined) removeFrom(this.#ofCalls, call.id, write);
  }

  /** Lets the writes behind `write` move up, and starts the small ones that waited only for it. */
  #leaveLine(write: WaitingWrite, now: number): void {
    const { connection } = write.options;
    this.#line.delete(write);
    if (connection === undefined) return;
    removeFrom(this.#ofConnections, connection, write);
    for (const next of this.#ofConnections.get(connection) ?? []) {
      if (next.kind !== "small") return;
      removeFrom(this.#ofConnections, connection, next);
      // An overdue write is left for `poll` to reject.
      if (next.deadline > now) this.#start(next, now);
    }
  }

  #count({ kind, bytes }: WaitingWrite, sign: 1 | -1): void {
    const tally = kind === "small" ? this.small : this.large;
    tally.count += sign;
    tally.bytes += sign * bytes;
    this.waiting += sign;
    this.dueAt = this.#waiting.deadline;
    this.pollAt = this.waiting > 0 ? EVERY_TURN : NEVER;
  }
}

function removeFrom<Key>(sets: Map<Key, Set<WaitingWrite>>, key: Key, write: WaitingWrite): void {
  const set = sets.get(key);
  if (set?.delete(write) && set.size === 0) sets.delete(key);
}
