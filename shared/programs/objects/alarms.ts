import type { Term } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { LogTail } from "../../replica/log/log-tail.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Reads } from "../../replica/reads/reads.ts";
import type { EventHandlers, Service, Services } from "../../replica/services.ts";
import { EVERY_TURN, NEVER } from "../../replica/services.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import { bugText } from "../../replica/state-machine/bug-text.ts";
import { CLOCK_POLL_MS, CONFIRM_MS, HostAlarm } from "../../replica/timers/host-alarm.ts";
import type { Turns } from "../../replica/turns.ts";
import type { CommandRunner, EntryPlace, PreparedChange, StoredAlarm } from "./command-runner.ts";
import { storedAlarm } from "./command-runner.ts";

interface AlarmsParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly kind: CommandRunner;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reads: Reads;
  readonly reporter: NodeReporter;
  readonly services: Services;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/** The leader's log, as object-policy.ts offers it. */
interface AlarmLog {
  /** Whether this node is the leader and knows the object's state as of the end of its log. */
  readonly isCurrent: boolean;
  /** Appends a change that no client requested. Returns false if the caller must retry. Call it only while `isCurrent`. */
  appendOwn(prepare: (place: EntryPlace) => PreparedChange | null, now: number): boolean;
}

/** The backoff after a failed run doubles between these bounds, because every run can be a billed wake. */
const FIRST_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 3_600_000;
/**
 * An alarm handler that runs longer than this (14 minutes) counts as failed. That leaves time to record the failure before
 * the platform ends the Durable Object at 15 minutes.
 */
const MAX_RUN_MS = 840_000;
/**
 * An alarm handler that changes the state but leaves the alarm time as it was runs again at once. After this many such
 * reruns, backoff begins. Otherwise a program that never moves its alarm would run, and be billed, without pause.
 */
const MAX_RERUNS = 100;

/**
 * Runs the `alarm` handler of a `defineObject` object on the leader, at least once for each due alarm. The alarm and its
 * backoff are replicated, so they survive a leader change or an eviction.
 *
 * A Node process uses the node's timer. A host that evicts the node gets the wake-up time through `onAlarmTime`, and then
 * rings its alarm.
 */
export class Alarms implements Service {
  readonly on: EventHandlers = {
    leader: () => {
      if (this.#parts.raft.role !== "Leader") this.#own = null;
    },
  };
  readonly #hostAlarm: HostAlarm;
  readonly #parts: AlarmsParts;
  readonly #log: AlarmLog;
  readonly #runner: CommandRunner;
  /** The term in which this node last compared the stored alarm with its own program's `alarmAt`. */
  #reviewedTerm: Term = 0;
  /**
   * This leader's pending update of the alarm: `alarm` replaces the stored value `of`. The update is used until the log has
   * it, or until a command changes the stored value.
   */
  #own: {
    readonly alarm: StoredAlarm | null;
    readonly of: StoredAlarm | null | undefined;
    isLogged: boolean;
  } | null = null;
  #run: { readonly done: Promise<void>; readonly deadline: number; readonly giveUp: () => void } | null =
    null;
  /** After a failed leadership check, the alarm does not run again before this monotonic time. */
  #restsUntil = 0;

  constructor(parts: AlarmsParts, log: AlarmLog) {
    const runner = parts.kind;
    this.#parts = parts;
    this.#log = log;
    this.#runner = runner;
    this.#hostAlarm = new HostAlarm(parts, {
      applied: () => this.#alarm?.ringAt ?? null,
      setBy: (entry) => runner.alarmIn(entry)?.ringAt ?? null,
      fire: () => this.#fire(),
    });
    parts.services.attach(this.#hostAlarm);
  }

  get #alarm(): StoredAlarm | null {
    const stored = this.#runner.alarm;
    if (this.#own !== null && !isSame(this.#own.of, stored)) this.#own = null;
    return this.#own === null ? (stored ?? null) : this.#own.alarm;
  }

  get #leads(): boolean {
    return this.#log.isCurrent && this.#runner.problem === null;
  }

  get dueAt(): number {
    const { options, clock } = this.#parts;
    if (this.#run !== null) return this.#run.deadline;
    const alarm = this.#alarm;
    if (options.onAlarmTime !== undefined || alarm === null || !this.#leads) return NEVER;
    const waitMs = alarm.ringAt - clock.wallTime();
    return Math.max(this.#restsUntil, waitMs > 0 ? clock.now() + Math.min(waitMs, CLOCK_POLL_MS) : 0);
  }

  /** Runs the due alarm, or gives up a run that has taken too long. */
  run(): void {
    if (this.#run === null) void this.#fire();
    else this.#run.giveUp();
  }

  /** A leader has work once in each term, and while its update of the alarm is not in the log. */
  get pollAt(): number {
    const { role, term } = this.#parts.raft;
    const hasWork = role === "Leader" && (this.#reviewedTerm !== term || this.#own?.isLogged === false);
    return hasWork ? EVERY_TURN : NEVER;
  }

  poll(now: number): void {
    const { raft } = this.#parts;
    if (!this.#leads) return;
    if (this.#reviewedTerm !== raft.term && !raft.quiet) {
      this.#reviewedTerm = raft.term;
      this.#review();
    }
    const own = this.#alarm === this.#own?.alarm ? this.#own : null;
    if (own !== null && !own.isLogged && own.of !== undefined)
      own.isLogged = this.#log.appendOwn((place) => this.#runner.moveAlarm(own.alarm, place), now);
  }

  /**
   * Recomputes the alarm, because a deployment may have changed `alarmAt`. Returns whether the alarm is due according to the
   * current program.
   */
  #review(): boolean {
    const before = this.#alarm;
    const { clock } = this.#parts;
    try {
      const at = this.#runner.alarmTime();
      // Read the clock only after calling the program's `alarmAt`. If that function returns the current time, an earlier
      // reading would make the alarm seem not yet due.
      const wallTime = clock.wallTime();
      const isDue = at !== null && at <= wallTime;
      if (at !== (before?.at ?? null)) this.#move(before, at, wallTime);
      return isDue;
    } catch (error) {
      this.#report("alarmAt", error);
      if (before !== null && before.ringAt <= clock.wallTime()) this.#postpone(before);
      return false;
    }
  }

  /** Updates the alarm when `alarmAt` differs from the stored time although no command has run. */
  #move(before: StoredAlarm | null, at: number | null, wallTime: number): void {
    const moves = before?.moves ?? 0;
    if (at === null) {
      this.#warn("cleared an alarm");
      this.#set(null);
    } else if (before === null || before.at > wallTime) this.#set(storedAlarm(at, at, 0, 0, moves));
    else if (at > wallTime) {
      this.#warn(`postponed a due alarm by ${Math.ceil(at - wallTime)} ms`);
      const ringAt = moves === 0 ? at : Math.max(at, wallTime + pauseAfter(moves - 1));
      this.#set(storedAlarm(at, ringAt, 0, 0, moves + 1));
    } else if (moves > 0) this.#set(storedAlarm(at, at, 0));
  }

  #warn(what: string): void {
    const message = `Warning: alarmAt has ${what} without a command, so the alarm has not run. Unless this is intended, make alarmAt return a time from the state, not from the clock`;
    this.#parts.reporter.report({ type: "notice", message });
  }

  #set(alarm: StoredAlarm | null): void {
    // A handler may end after its node was deposed. The alarm is then the new leader's to move.
    if (this.#parts.raft.role !== "Leader") return;
    this.#own = { alarm, of: this.#runner.alarm, isLogged: false };
    this.#parts.turns.schedule();
  }

  #postpone({ at, failures: known, reruns }: StoredAlarm): void {
    const { options, applier } = this.#parts;
    const kept = options.alarmFailures?.read(applier.applied) ?? 0;
    const failures = Math.max(known, kept);
    if (kept > 0 || this.#own?.isLogged === false)
      options.alarmFailures?.write(applier.applied, failures + 1);
    this.#set(storedAlarm(at, this.#parts.clock.wallTime() + pauseAfter(failures), failures + 1, reruns));
  }

  #rerun({ at, ringAt, reruns = 0 }: StoredAlarm): void {
    const now = this.#parts.clock.wallTime();
    // Schedule the rerun for now, or 1 ms earlier if the clock has not advanced since the previous alarm time. The time must
    // differ, because the host's alarm is set again only when the time changes.
    this.#set(storedAlarm(at, now === ringAt ? now - 1 : now, 0, reruns + 1));
  }

  /**
   * Runs the program's `alarm` handler if the alarm is due and this node is the leader. Resolves when the handler has ended,
   * and never rejects.
   */
  #fire(): Promise<void> {
    if (this.#run !== null) return this.#run.done;
    const { clock } = this.#parts;
    if (!this.#hostAlarm.isDue) return Promise.resolve();
    const limit = Promise.withResolvers<never>();
    limit.promise.catch(() => undefined);
    const done = this.#confirmAndRun(limit.promise).finally(() => {
      this.#run = null;
      this.#parts.turns.schedule();
    });
    const giveUp = () => limit.reject(new Error(`it has not ended after ${MAX_RUN_MS / 60_000} minutes`));
    this.#run = { done, deadline: clock.now() + MAX_RUN_MS, giveUp };
    return done;
  }

  async #confirmAndRun(limit: Promise<never>): Promise<void> {
    const { clock, options } = this.#parts;
    // Confirm leadership with a linearizable read: a deposed leader must not run an alarm that its successor has moved. A
    // follower reads too. If the leader is gone, that read leads to an election, and the new leader runs the alarm.
    const isConfirmed = await this.#parts.reads.confirmLeader(CONFIRM_MS);
    if (!isConfirmed || !this.#leads) {
      this.#restsUntil = clock.now() + FIRST_PAUSE_MS;
      return;
    }
    if ((this.#alarm?.ringAt ?? Number.POSITIVE_INFINITY) > clock.wallTime() || !this.#review()) return;
    const rung = this.#alarm!;
    const revision = this.#runner.revision();
    let hasProgressed = false;
    try {
      if (options.alarm === undefined)
        throw "the definition has `alarmAt`, and the option `alarm` is missing";
      await Promise.race([options.alarm(), limit]);
      hasProgressed = this.#runner.revision() !== revision;
    } catch (error) {
      if (this.#parts.turns.isOpen) this.#report("The alarm", error);
    }
    if (this.#alarm?.at !== rung.at) return;
    if (hasProgressed && (rung.reruns ?? 0) < MAX_RERUNS) this.#rerun(rung);
    else this.#postpone(rung);
  }

  #report(what: string, error: unknown): void {
    this.#parts.reporter.report({ type: "program-failed", what, error: bugText(error) });
  }
}

function pauseAfter(pauses: number): number {
  return Math.min(FIRST_PAUSE_MS * 2 ** pauses, MAX_PAUSE_MS);
}

function isSame(one: StoredAlarm | null | undefined, other: StoredAlarm | null | undefined): boolean {
  return one === other || (one != null && one.at === other?.at && one.ringAt === other.ringAt);
}
