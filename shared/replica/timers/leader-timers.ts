import type { Raft } from "../../raft/raft.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import type { Payload } from "../../storage/entry.ts";
import { SESSION_SCHEMA } from "../../storage/entry.ts";
import type { Due } from "../deadline-queue.ts";
import { DeadlineQueue } from "../deadline-queue.ts";
import type { DurableView } from "../durable-view.ts";
import type { LogClock } from "../log/log-clock.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import type { Reads } from "../reads/reads.ts";
import type { EventHandlers, Service } from "../services.ts";
import { ANY_INDEX, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Timers } from "../state-machine/state-machine.ts";

interface TimersParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly durable: DurableView;
  readonly logClock: LogClock;
  readonly options: ReplicaOptions;
  readonly raft: Raft;
  readonly reads: Reads;
  readonly tail: LogTail;
}

interface RunningTimer extends Due {
  readonly name: string;
}

interface TimerRenewal {
  readonly names: readonly string[];
  readonly respond: (index: LogIndex) => void;
}

/** A special term: this node does not run the timers. */
const NOT_RUNNING = 0;
/** A special term: the state was erased, so the timers must be reset even within a term. */
const ERASED = -1;
/** A renewal that is not confirmed within this time is dropped. The requesting node has retried by then. */
const CONFIRM_TIMEOUT_MS = 5000;
/** The retry delay after Raft has rejected the proposal of a timer's expiry. */
const PROPOSE_RETRY_MS = 100;
/**
 * A routine renewal waits for the next heartbeat, which confirms it without further messages. These limits define it:
 *
 * - The wait is short, and the timer is far from its end. So a session with a short TTL never waits.
 * - The timer was restarted a few seconds ago, as by a client with the default TTL. An older timer does not wait, so a program
 *   that renews many sessions one after the other falls behind by about a second at most.
 */
const ROUTINE = { maxHeartbeatMs: 100, minLeftMs: 15_000, minAgeMs: 3000, maxAgeMs: 4000 } as const;

/**
 * Runs the state machine's timers, such as session TTLs, in the leader's memory. When a timer expires, the leader appends a
 * log entry instead of changing the state, so the expiry takes effect at the same index on all nodes. A new leader restarts
 * all timers, because it cannot know when its predecessor renewed them.
 */
export class LeaderTimers implements Service {
  dueAt: number = NEVER;
  awaitedIndex: LogIndex | null = ANY_INDEX;
  readonly on: EventHandlers = {
    leader: () => this.#review(),
    applyingStopped: () => this.#review(),
    deadline: () => this.#confirmDeferred(),
    erasing: () => {
      this.#term = ERASED;
      this.#review();
    },
  };
  readonly #parts: TimersParts;
  /** The term in which this node runs the timers, or `NOT_RUNNING`, or `ERASED`. */
  #term: Term = NOT_RUNNING;
  /** The running timers, by name. A timer is removed when its expiry entry is appended to the log. */
  readonly #running = new Map<string, RunningTimer>();
  readonly #queue = new DeadlineQueue<RunningTimer>();
  /**
   * The index of the last expiry entry. The next expiry waits until that entry is applied, so that one turn does not handle
   * thousands of them.
   */
  #lastExpiryIndex: LogIndex = 0;
  /** The renewals that a majority has confirmed. */
  #confirmed: TimerRenewal[] = [];
  /** The routine renewals that wait for the next heartbeat. */
  #deferred: TimerRenewal[] = [];

  constructor(parts: TimersParts) {
    this.#parts = parts;
  }

  get #timers(): Timers | undefined {
    return this.#parts.options.stateMachine.leaderTimers;
  }

  /** The timers run only in the leader's memory. */
  get keepsAwake(): boolean {
    return (this.#timers?.running.size ?? 0) > 0;
  }

  /** Has `applied` called in this turn. */
  #review(): void {
    this.awaitedIndex = ANY_INDEX;
  }

  #plan(): void {
    const { applier, raft } = this.#parts;
    const isExpiring = this.#lastExpiryIndex > applier.applied;
    this.dueAt = isExpiring ? NEVER : this.#queue.deadline;
    if (this.#term === ERASED) this.awaitedIndex = ANY_INDEX;
    else if (this.#term === NOT_RUNNING) this.awaitedIndex = raft.role === "Leader" ? raft.leadsFrom : null;
    else if (isExpiring) this.awaitedIndex = this.#lastExpiryIndex;
    else this.awaitedIndex = this.#confirmed.length > 0 ? ANY_INDEX : null;
  }

  /** Returns the time until the timer expires, or null if this node does not run that timer. */
  timeLeftMs(name: string): number | null {
    const running = this.#running.get(name);
    return running === undefined ? null : Math.max(0, running.deadline - this.#parts.clock.now());
  }

  /**
   * Restarts all timers if this node has become the leader, and drops them if it has lost leadership. Returns whether it runs
   * the timers. A new leader first applies the entries already in its log, because one of them may expire a timer, which
   * must not be restarted.
   */
  #syncWithLeadership(): boolean {
    const { raft, applier } = this.#parts;
    const isActive = applier.applied >= raft.leadsFrom && applier.problem === null;
    const term = isActive ? raft.term : NOT_RUNNING;
    if (term === this.#term) return isActive;
    // An expiry that was proposed before the state machine was erased may still be in the log.
    this.#lastExpiryIndex = isActive && this.#term === ERASED ? raft.lastIndex : 0;
    this.#term = term;
    this.#running.clear();
    this.#queue.takeAll();
    this.#confirmed = [];
    this.#deferred = [];
    const timers = this.#timers;
    if (timers === undefined) return isActive;
    timers.onChange = isActive ? (name) => this.#follow(name) : null;
    if (isActive) for (const name of timers.running.keys()) this.#restart(name);
    return isActive;
  }

  /** Handles a timer that an entry has added or removed. */
  #follow(name: string): void {
    this.#restart(name);
    this.#review();
  }

  /** Starts a timer anew, or removes it if the state machine no longer has it. */
  #restart(name: string, durationMs = this.#timers?.running.get(name)): void {
    const previous = this.#running.get(name);
    if (previous !== undefined) this.#queue.remove(previous);
    this.#running.delete(name);
    if (durationMs === undefined) return;
    const { clock } = this.#parts;
    const running = { name, deadline: clock.now() + durationMs + (clock.maxErrorMs ?? 0), position: -1 };
    this.#running.set(name, running);
    this.#queue.add(running);
  }

  /** Restarts the named timers, except those whose expiry entry is already in the log. */
  #restartIfRunning(names: readonly string[]): void {
    for (const name of names) if (this.#running.has(name)) this.#restart(name);
  }

  /**
   * Restarts timers, and calls `respond` with an index once the renewal is confirmed. Each named timer that still exists
   * at that index or later runs for its full duration from that call. `respond` is not called if this node is not the
   * leader, or loses leadership.
   */
  renew(names: readonly string[], respond: (index: LogIndex) => void): void {
    if (!this.#syncWithLeadership()) return;
    const { raft } = this.#parts;
    const { view } = this.#parts.durable;
    this.#review();
    const beatsSoon =
      !raft.quiet && view.peers.length > 0 && raft.settings.heartbeatMs <= ROUTINE.maxHeartbeatMs;
    if (beatsSoon && names.every((name) => this.#isRoutine(name))) this.#deferred.push({ names, respond });
    else this.#confirm(names, respond);
  }

  #isRoutine(name: string): boolean {
    const leftMs = this.timeLeftMs(name) ?? 0;
    const ageMs = (this.#timers?.running.get(name) ?? 0) - leftMs;
    return leftMs >= ROUTINE.minLeftMs && ageMs >= ROUTINE.minAgeMs && ageMs <= ROUTINE.maxAgeMs;
  }

  /** Starts the confirmation of the routine renewals. The heartbeat that follows confirms them. */
  #confirmDeferred(): void {
    if (this.#deferred.length === 0 || !this.#syncWithLeadership()) return;
    for (const { names, respond } of this.#deferred.splice(0)) this.#confirm(names, respond);
  }

  #confirm(names: readonly string[], respond: (index: LogIndex) => void): void {
    const { clock, reads } = this.#parts;
    this.#restartIfRunning(names);
    this.#review();
    const term = this.#term;
    // A majority must confirm this leader. Otherwise a leader that was deposed during a pause could renew a timer that its
    // successor has expired. The read also waits for every destroy that has been acknowledged.
    const resolve = () => {
      if (this.#term === term) this.#confirmed.push({ names, respond });
      this.#review();
    };
    reads.add({ deadline: clock.now() + CONFIRM_TIMEOUT_MS, resolve, reject: () => undefined });
  }

  applied(): void {
    if (this.#syncWithLeadership()) this.#respond();
    this.#plan();
  }

  /**
   * Responds to the confirmed renewals once every expiry in the log is applied, because it may end a timer that is being
   * renewed. docs/internals/store.md explains why other entries need not commit first.
   *
   * The timers are restarted here, so that a slow confirmation does not shorten them.
   */
  #respond(): void {
    const { applied } = this.#parts.applier;
    if (this.#lastExpiryIndex > applied) return;
    for (const { names, respond } of this.#confirmed.splice(0)) {
      this.#restartIfRunning(names);
      respond(applied);
    }
  }

  /**
   * Appends one log entry for the expired timers. Unlike a client's command, it has no origin and is never resent to a later
   * leader, which may have renewed those timers.
   */
  run(now: number): void {
    const { applier, raft, tail } = this.#parts;
    this.#review();
    if (!this.#syncWithLeadership() || this.#lastExpiryIndex > applier.applied) return;
    // A renewal in this turn may have restarted the timer that was due.
    if (now < this.#queue.deadline) return;
    const { entryTime } = this.#parts.logClock;
    const taken: string[] = [];
    const bytes = this.#timers!.expiry(this.#takeDue(now, taken));
    const data: Payload = { time: tail.nextTime(entryTime), origin: null, schema: SESSION_SCHEMA, bytes };
    const result = raft.step({ type: "propose", proposals: [{ size: bytes.length, data }] }, now);
    if (result.accepted) this.#lastExpiryIndex = result.first;
    else for (const name of taken) this.#restart(name, PROPOSE_RETRY_MS);
  }

  /** Removes and yields the due timers, as far as the caller iterates. Adds their names to `taken`. */
  *#takeDue(now: number, taken: string[]): Generator<string, void> {
    for (let due = this.#queue.takeDue(now); due !== undefined; due = this.#queue.takeDue(now)) {
      this.#running.delete(due.name);
      taken.push(due.name);
      yield due.name;
    }
  }
}
