import type { LogIndex, Term } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { LogTail } from "../../replica/log/log-tail.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Reads } from "../../replica/reads/reads.ts";
import type { Service, Services } from "../../replica/services.ts";
import { EVERY_TURN, NEVER } from "../../replica/services.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import { CLOCK_POLL_MS, CONFIRM_MS, FOLLOWER_DELAY_MS, HostAlarm } from "../../replica/timers/host-alarm.ts";
import type { Turns } from "../../replica/turns.ts";
import type { Appender } from "../../replica/writes/appender.ts";
import { crc32c } from "../../storage/crc32c.ts";
import type { StoreKind } from "../store-kind.ts";
import type { DueCommand, Expiries } from "./expiries.ts";

interface KeyExpiryParts {
  readonly appender: Appender;
  readonly applier: Applier;
  readonly clock: Clock;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reads: Reads;
  readonly reporter: NodeReporter;
  readonly services: Services;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/**
 * Expiry times are rounded up to a multiple of this interval. When keys expire continuously, this limits the number of log
 * entries and of updates to the host's alarm. Each alarm update is a billed write.
 */
export const TICK_MS = 200;
/** The base budget of a round, in keys. It is small because a client's command may have to wait for one round. */
const MIN_ROUND_KEYS = 1024;
/**
 * The extra budget for each key that clients changed during the previous round, or are about to change in unapplied entries.
 * It is greater than 1, so the backlog shrinks at any write rate.
 */
const KEYS_PER_CHANGE = 2;
/** Larger rounds span several turns. The store applies at most this many keys per turn, so writers cannot outpace expiry. */
const MAX_TURN_KEYS = 4096;
/** The retry delay after a rejected append, for example during a leadership transfer. */
const APPEND_RETRY_MS = 200;
/** The retry delay after deletions were applied but had no effect. Retrying immediately would fill the log. */
const NO_EFFECT_BACKOFF_MS = 10_000;
const NO_EFFECT_WARNING =
  "Warning: the state machine has not deleted expired keys. A subclass of the key-value store must forward their deletion to the store's apply unchanged";

/** The deletions that a leader appends without waiting for any of them to be applied. */
interface Round {
  readonly term: Term;
  /** The round deletes keys that expire at or before this wall-clock time. */
  readonly dueAt: number;
  /** `Expiries.changes` when the round began. */
  readonly changes: number;
  readonly maxKeys: number;
  /** The number of keys whose deletions have been appended so far. */
  keys: number;
  /** The command to append next; null once the round is complete. */
  command: DueCommand | null;
}

/**
 * Deletes expired keys. The leader appends the deletions, so they take effect at the same index on all nodes.
 * It uses its wall clock instead of the log's time, which never decreases: one bad clock could push that ahead permanently.
 *
 * Unlike the deadlines in `LeaderTimers`, expiry times are replicated. The cluster can therefore quiesce and be evicted
 * until the next key expires.
 */
export class KeyExpiry implements Service {
  readonly #hostAlarm: HostAlarm;
  readonly #parts: KeyExpiryParts;
  readonly #store: StoreKind;
  readonly #expiries: Expiries;
  /**
   * The last expiry entry that this node appended. The next round waits until it is applied, to avoid selecting the same keys.
   * The wait also lets client commands run between rounds when many keys expire together.
   */
  #lastAppended: { readonly index: LogIndex; readonly term: Term } = { index: 0, term: 0 };
  /** The latest round; null if the leader has had nothing to delete since. */
  #round: Round | null = null;
  /** The checksum of the latest round's first command; null after a backoff. A repeat means that the command had no effect. */
  #checksum: number | null = null;
  #hasWarned = false;
  /** Whether the next round has already been deferred by one turn. */
  #isDeferred = false;
  /** The earliest monotonic time at which a leader may append deletions again. */
  #appendNotBefore = 0;
  /** The earliest monotonic time at which a quiesced follower may wake the leader again. */
  #wakeNotBefore = 0;

  constructor(parts: KeyExpiryParts, store: StoreKind) {
    const { expiries } = store;
    this.#parts = parts;
    this.#store = store;
    this.#expiries = expiries;
    this.#hostAlarm = new HostAlarm(parts, {
      applied: () => nextTick(expiries.nextAt),
      setBy: (entry) => nextTick(expiries.firstIn(entry)),
      fire: () => this.#fire(),
    });
    parts.services.attach(this.#hostAlarm);
  }

  /** The wall-clock time until `run` has work to do; Infinity if it is waiting for another event. */
  get #waitMs(): number {
    const { applier, clock, options, raft } = this.#parts;
    if (this.#round?.command) return 0;
    // A quiesced follower cannot detect a failed leader, so it must wake up, unless its host's alarm wakes it. Other followers
    // skip the lookup below, which has to step over the keys that were deleted since the previous lookup.
    const mustWake = raft.quiet && options.onAlarmTime === undefined;
    if (raft.role !== "Leader" && !mustWake) return Number.POSITIVE_INFINITY;
    const dueAt = nextTick(this.#expiries.nextAt);
    if (dueAt === null || applier.problem !== null) return Number.POSITIVE_INFINITY;
    const waitMs = dueAt - clock.wallTime();
    if (raft.role !== "Leader") return waitMs + FOLLOWER_DELAY_MS;
    // A new leader first applies the entries from earlier terms, which may already contain these deletions.
    const barrierIndex = this.#lastAppended.term === raft.term ? this.#lastAppended.index : raft.leadsFrom;
    return applier.applied < barrierIndex ? Number.POSITIVE_INFINITY : waitMs;
  }

  get #notBefore(): number {
    return this.#parts.raft.role === "Leader" ? this.#appendNotBefore : this.#wakeNotBefore;
  }

  get dueAt(): number {
    const { clock, options, raft } = this.#parts;
    const waitMs = this.#waitMs;
    if (waitMs === Number.POSITIVE_INFINITY) return NEVER;
    const now = clock.now();
    const at = Math.max(this.#notBefore, waitMs > 0 ? now + Math.min(waitMs, CLOCK_POLL_MS) : 0);
    // A pending timer would keep a quiesced Durable Object in memory, and billed. Its alarm wakes it instead.
    return at > now && raft.quiet && options.onAlarmTime !== undefined ? NEVER : at;
  }

  get pollAt(): number {
    return this.#round === null ? NEVER : EVERY_TURN;
  }

  /** Ends the round if this node has lost leadership, the clock was set back, or no further round follows at once. */
  poll(now: number): void {
    const { applier, clock, raft } = this.#parts;
    const round = this.#round!;
    const isAbandoned = raft.role !== "Leader" || raft.term !== round.term || clock.wallTime() < round.dueAt;
    if (isAbandoned || (applier.applied >= this.#lastAppended.index && !this.#isDue(now))) this.#round = null;
  }

  #isDue(now: number): boolean {
    return now >= this.#notBefore && this.#waitMs <= 0;
  }

  run(now: number): void {
    const { raft, reads } = this.#parts;
    // The core's deadline may have ended this leadership since `poll`.
    if (this.#round !== null) this.poll(now);
    if (!this.#isDue(now)) return;
    if (this.#round?.command) this.#continueRound(this.#round, now);
    else if (raft.role === "Leader") this.#beginRound(now);
    else {
      this.#wakeNotBefore = now + FOLLOWER_DELAY_MS;
      // If the leader is down, this causes an election, and the new leader deletes the keys.
      void reads.confirmLeader(CONFIRM_MS);
    }
  }

  #beginRound(now: number): void {
    const { applier, clock, raft, tail } = this.#parts;
    // The round must see pending updates to expired keys, but this turn's forwarded commands reach `tail` only when the turn ends. Defer
    // the round to the next turn, at most once, because a busy leader has new commands in every turn.
    this.#isDeferred = !this.#isDeferred && raft.lastIndex > tail.lastIndex;
    if (this.#isDeferred) return;
    const wallTime = clock.wallTime();
    const unapplied = [...tail.range(applier.applied + 1, tail.lastIndex)];
    const dueAt = wallTime - (wallTime % TICK_MS);
    const command = this.#expiries.due(dueAt, unapplied);
    if (command === null) return;
    const checksum = crc32c(command.bytes);
    const hadNoEffect = checksum === this.#checksum && this.#lastAppended.term === raft.term;
    if (hadNoEffect) {
      this.#backOff(now);
      return;
    }
    const { changes } = this.#expiries;
    const previous = this.#round;
    // `changes` also counts the previous round's own deletions.
    const written = previous === null ? 0 : Math.max(0, changes - previous.changes - previous.keys);
    // An operation on a prefix creates no expiring keys, so it counts as one change.
    let queued = 0;
    for (const { kind, data } of unapplied) if (kind === "command") queued += this.#store.changesIn(data, 1);
    const maxKeys = MIN_ROUND_KEYS + KEYS_PER_CHANGE * Math.max(written, queued);
    this.#round = { term: raft.term, dueAt, changes, maxKeys, keys: 0, command };
    this.#continueRound(this.#round, now);
    if (this.#round.keys > 0) this.#checksum = checksum;
  }

  /**
   * Appends this turn's share of the round. The entries have no origin, so they are never resent to a later leader, whose
   * clock may differ.
   */
  #continueRound(round: Round, now: number): void {
    for (const end = round.keys + MAX_TURN_KEYS; round.command !== null && round.keys < end;) {
      const { keys } = round.command;
      const result = this.#parts.appender.appendOwn(round.command, now);
      if (result.outcome !== "appended") {
        this.#appendNotBefore = now + APPEND_RETRY_MS;
        round.command = null;
        return;
      }
      this.#lastAppended = result;
      round.keys += keys;
      round.command = round.keys < round.maxKeys ? round.command.next() : null;
    }
  }

  #backOff(now: number): void {
    this.#checksum = null;
    this.#appendNotBefore = now + NO_EFFECT_BACKOFF_MS;
    if (!this.#hasWarned) this.#parts.reporter.report({ type: "notice", message: NO_EFFECT_WARNING });
    this.#hasWarned = true;
  }

  async #fire(): Promise<void> {
    const { raft, reads, turns } = this.#parts;
    if (!this.#hostAlarm.isDue) return;
    if (raft.role === "Leader") turns.schedule();
    else await reads.confirmLeader(CONFIRM_MS);
  }
}

function nextTick(time: number | null): number | null {
  return time === null ? null : Math.ceil(time / TICK_MS) * TICK_MS;
}
