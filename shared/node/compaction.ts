import { FIRST_LEVEL } from "../raft/level.ts";
import type { LogIndex } from "../raft/types.ts";
import type { CompactionLimits } from "./defaults.ts";
import { DEFAULT_COMPACTION } from "./defaults.ts";
import type { NodeContext } from "./node-context.ts";
import type { Backups } from "./snapshots/backups.ts";
import type { ServedSnapshots } from "./snapshots/served-snapshots.ts";

/** The first level at which logs are shortened: every release that knows it can take in a snapshot. */
const LEVEL_WITH_SNAPSHOTS = 2;

/** From one round for a full disk to the next. */
const FULL_DISK_PAUSE_MS = 10_000;

/** The steps of a search that `leastEntries` pay for. By the defaults that is one entry for each key of the store. */
const STEPS_PER_LEAST_ENTRIES = 100;

type IsNeeded = (index: LogIndex) => boolean;

/**
 * Shortens the log, so that disk and start-up time follow the data that is there and not its history. Each node does that by
 * itself, in small steps, and no setting is needed.
 *
 * A round begins when there are as many new entries as the round before has left old ones and as it has read keys, or as many
 * new bytes as it has left. So its cost, which is that of reading all keys and all entries, is a few microseconds for each
 * entry, and the log is at most twice as large as it must be.
 *
 * First the state machine finds the entries that it still needs, then all others are removed, a part with each
 * write. Then the state machine forgets what it keeps about removed entries, and free space is given back.
 */
export class Compaction {
  readonly #context: NodeContext;
  readonly #served: ServedSnapshots;
  readonly #backups: Backups;
  readonly #limits: CompactionLimits;
  #search: Generator<void, IsNeeded> | null = null;
  /** The steps of the last search. Batches put many keys into few entries, so the log does not tell how many there are. */
  #searchSteps = 0;
  #isNeeded: IsNeeded | null = null;
  /** The round looks at the entries up to here. */
  #upTo: LogIndex = 0;
  #reached: LogIndex = 0;
  /** The log is shortened, and the state machine has still to forget something. */
  #forgets = false;
  /** After that: the storage may have space to give back. */
  #shrinks = false;
  /** No round begins before the log has this length: there was too little to remove. */
  #notBefore: LogIndex = 0;
  /** What was applied, and when, at the last round for a full disk. */
  #pressed = { applied: 0, at: Number.NEGATIVE_INFINITY };

  constructor(context: NodeContext, served: ServedSnapshots, backups: Backups) {
    this.#context = context;
    this.#served = served;
    this.#backups = backups;
    this.#limits = { ...DEFAULT_COMPACTION, ...context.options.compaction };
  }

  /** Whether a write is wanted, for a part of the work that needs one. */
  get needsWrite(): boolean {
    return this.begins || this.#canSweep || this.#canForget || this.#canShrink;
  }

  get #canSweep(): boolean {
    return this.#isNeeded !== null && this.#limit > this.#reached;
  }

  get #canForget(): boolean {
    return this.#forgets && !this.#areCopiesRead;
  }

  get #canShrink(): boolean {
    return this.#shrinks && !this.#forgets;
  }

  /** Whether a round begins with the next write, which must then write all that was applied. */
  get begins(): boolean {
    const { log, raft } = this.#context;
    const isUnderWay = this.#search !== null || this.#isNeeded !== null || this.#forgets || this.#shrinks;
    if (isUnderWay || this.#areCopiesRead) return false;
    if (log.applied < this.#notBefore && !this.#isPressed) return false;
    const { start, bytes } = log;
    const { leastEntries, leastBytes, keptEntries, keptBytes } = this.#limits;
    const forSearch = (leastEntries * this.#searchSteps) / STEPS_PER_LEAST_ENTRIES;
    const areMany =
      log.applied - start.index >= keptEntries + Math.max(leastEntries, start.rows, forSearch) ||
      bytes >= keptBytes + Math.max(leastBytes, start.bytes);
    if (!areMany && !this.#isPressed) return false;
    const level = raft.configuration?.level ?? FIRST_LEVEL;
    return level >= LEVEL_WITH_SNAPSHOTS && raft.configurationIndex <= log.applied;
  }

  /** The disk is full, and deletions may have made room since the last round. It takes few entries to delete much. */
  get #isPressed(): boolean {
    const { room, log, clock } = this.#context;
    const { applied, at } = this.#pressed;
    return room.isFull && log.applied > applied && clock.now() >= at + FULL_DISK_PAUSE_MS;
  }

  /** Takes the next step of the search, if there is one. */
  search(): void {
    const next = this.#search?.next();
    if (next === undefined) return;
    this.#searchSteps++;
    this.#context.schedule();
    if (!next.done) return;
    this.#search = null;
    this.#isNeeded = next.value;
  }

  /** Does a part of the work, in the transaction of a write. `begins`: whether that was so before the transaction. */
  write(begins: boolean): void {
    if (begins) this.#begin();
    else if (this.#canForget) this.#forgets = !this.#context.applier.forgetSome(this.#upTo);
    else if (this.#canShrink) this.#shrinks = this.#context.options.storage.shrinkSome?.() ?? false;
    else if (this.#isNeeded !== null && this.#canSweep) this.#sweep(this.#isNeeded);
  }

  #begin(): void {
    const { log, applier, raft, clock } = this.#context;
    const { start, applied } = log;
    const isPressed = this.#isPressed;
    // Where room is scarce, the newest entry alone stays.
    const newest = isPressed ? applied - 1 : this.#beforeNewest();
    const upTo = Math.min(newest, this.#heldByFollowers(), applier.replayFrom);
    const waiting = applied - start.index;
    const least = isPressed ? 1 : waiting / 4;
    if (isPressed) this.#pressed = { applied, at: clock.now() };
    const search = upTo - start.index < least ? null : applier.neededEntries();
    if (search === null) {
      this.#notBefore = applied + Math.ceil(waiting / 8);
      return;
    }
    // From now on no message is filled with these entries.
    raft.step({ type: "shortened", index: upTo }, clock.now());
    this.#upTo = upTo;
    this.#reached = 0;
    this.#search = search;
    this.#searchSteps = 0;
    this.search();
  }

  /** The last entry before the newest ones, which stay. */
  #beforeNewest(): LogIndex {
    const { log } = this.#context;
    let kept = this.#limits.keptEntries;
    while (kept > 1 && log.bytesAfter(log.applied - kept) > this.#limits.keptBytes)
      kept = Math.floor(kept / 2);
    return log.applied - kept;
  }

  /** At a leader: the last entry that all followers hold which it has heard lately. Infinity: they hold up too much. */
  #heldByFollowers(): LogIndex {
    const { log, raft } = this.#context;
    let held = Number.POSITIVE_INFINITY;
    for (const { id, matchIndex, contactMs } of raft.view().peers) {
      const isHeard = contactMs !== null && contactMs < this.#limits.followerPatienceMs;
      // It may be starting from its snapshot, and needs the entries after that next.
      const last = Math.max(matchIndex, this.#served.givenTo(id));
      if (isHeard && last >= log.start.index) held = Math.min(held, last);
    }
    const share = (log.lastIndex - held) / (log.lastIndex - log.start.index);
    const isTooMuch = share * log.bytes > Math.max(this.#limits.followerBytes, log.start.bytes / 2);
    return isTooMuch ? Number.POSITIVE_INFINITY : held;
  }

  /** Whether a follower or a client reads this node's data. */
  get #areCopiesRead(): boolean {
    return this.#served.areRead || this.#backups.areRead;
  }

  /** What a list of the log still shows is not removed yet, and nothing while a copy is read. */
  get #limit(): LogIndex {
    if (this.#areCopiesRead) return 0;
    return Math.min(this.#upTo, this.#context.tail.firstListed - 1);
  }

  #sweep(isNeeded: IsNeeded): void {
    this.#reached = this.#context.log.sweep(this.#reached, this.#limit, isNeeded);
    if (this.#reached < this.#upTo) return;
    this.#isNeeded = null;
    this.#forgets = true;
    this.#shrinks = true;
  }
}
