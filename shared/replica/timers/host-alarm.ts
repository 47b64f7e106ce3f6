import type { LogIndex } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { RaftReader } from "../core.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import type { EventHandlers, Service } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";

interface HostAlarmParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly tail: LogTail;
}

/**
 * Followers are woken too, in case the leader is gone, but this much later than the leader. By then the leader has usually
 * done the work and moved the time, so the followers need not wake.
 */
export const FOLLOWER_DELAY_MS = 10_000;
/**
 * While new entries show that the leader is alive, a follower keeps postponing its own wake-up for due work. It does so in
 * steps of this length, because each change of the wake-up time is a billed write.
 */
const FOLLOWER_STEP_MS = 2000;
/**
 * While it waits for a time of the wall clock, a node reads that clock at least this often. One long timer would miss the
 * time if the clock were set forward.
 */
export const CLOCK_POLL_MS = 1000;
/** The timeout of the read with which a woken node finds out who leads. */
export const CONFIRM_MS = 5000;

/** Work that the leader does at a replicated time. Times are in milliseconds since the epoch; null means never. */
interface TimedWork {
  /** The time as of the last applied entry. */
  applied(): number | null;
  /** The time that a command sets. The command may still be unapplied. */
  setBy(entry: LogEntry): number | null;
  /** Handles the host's alarm. Resolves when the host may end its alarm event, and never rejects. */
  fire(): Promise<void>;
}

/** Tells a host that evicts nodes when to wake this one for its `TimedWork` (`NodeOptions.onAlarmTime`). */
export class HostAlarm implements Service {
  readonly on: EventHandlers;
  readonly #parts: HostAlarmParts;
  readonly #work: TimedWork;
  /** The entries that set a time and are not applied yet, and how far the log was searched for them. */
  #unapplied: { readonly index: LogIndex; readonly ringAt: number }[] = [];
  #searchedTo: LogIndex = 0;
  /** When the newest entry was appended, rounded down to a multiple of `FOLLOWER_STEP_MS`. */
  #leaderActiveAt = 0;
  /** The time that the host was last told. Undefined before the first report. */
  #reported: number | null | undefined;

  constructor(parts: HostAlarmParts, work: TimedWork) {
    this.#parts = parts;
    this.#work = work;
    this.on = {
      hostAlarm: () => work.fire(),
      truncated: (index) => this.#recordTruncation(index),
      ...(parts.options.onAlarmTime && { turnEnd: () => this.#report() }),
    };
  }

  /** Whether the earliest time at which to wake has come. */
  get isDue(): boolean {
    const ringAt = this.#ringAt;
    return ringAt !== null && ringAt <= this.#parts.clock.wallTime();
  }

  /**
   * The earliest time at which to wake, or null. Unapplied entries may or may not be committed, so this errs towards waking:
   * an unapplied entry that sets a time counts, and one that clears it does not.
   */
  get #ringAt(): number | null {
    const applied = this.#work.applied() ?? Number.POSITIVE_INFINITY;
    const ringAt = this.#unapplied.reduce((soonest, one) => Math.min(soonest, one.ringAt), applied);
    return ringAt === Number.POSITIVE_INFINITY ? null : ringAt;
  }

  #report(): void {
    const { options, raft } = this.#parts;
    this.#searchUnapplied();
    const ringAt = this.#ringAt;
    // A follower wakes only in case the leader is gone. So its delay counts from the leader's newest entry, if that is later
    // than the due time. Otherwise it would keep waking while the leader works through what is overdue.
    const time =
      ringAt === null || raft.role === "Leader"
        ? ringAt
        : Math.max(ringAt, this.#leaderActiveAt) + FOLLOWER_DELAY_MS;
    if (time === this.#reported) return;
    this.#reported = time;
    options.onAlarmTime?.(time);
  }

  #searchUnapplied(): void {
    const { applier, clock, tail } = this.#parts;
    if (tail.lastIndex > this.#searchedTo) {
      // Cap the time at the wall clock, because a wrong clock may have put the log's timestamps far ahead.
      const time = Math.min(tail.lastTime, clock.wallTime());
      this.#leaderActiveAt = time - (time % FOLLOWER_STEP_MS);
    }
    for (const entry of tail.range(Math.max(applier.applied, this.#searchedTo) + 1, tail.lastIndex)) {
      const ringAt = entry.kind === "command" ? this.#work.setBy(entry) : null;
      if (ringAt !== null) this.#unapplied.push({ index: entry.index, ringAt });
    }
    this.#searchedTo = tail.lastIndex;
    this.#unapplied = this.#unapplied.filter(({ index }) => index > applier.applied);
  }

  /** A leader has replaced the log from `index` on. */
  #recordTruncation(index: LogIndex): void {
    this.#searchedTo = Math.min(this.#searchedTo, index - 1);
    this.#unapplied = this.#unapplied.filter((one) => one.index < index);
  }
}
