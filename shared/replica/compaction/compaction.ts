import { CLUSTER_VERSION_WITH_SNAPSHOTS, FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { Raft } from "../../raft/raft.ts";
import type { LogIndex } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { CompactionLimits } from "../defaults.ts";
import { DEFAULT_COMPACTION } from "../defaults.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import type { Lifecycle } from "../hibernation.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { PeerFacts } from "../neighbors.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import { EVERY_TURN } from "../services.ts";
import type { Backups } from "../snapshots/backups.ts";
import type { SnapshotSender } from "../snapshots/snapshot-sender.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";
import { LogRetention } from "./log-retention.ts";
import { RoundPace } from "./round-pace.ts";

interface CompactionParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly diskQuota: DiskQuota;
  readonly lifecycle: Lifecycle;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
  readonly raft: Raft;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/**
 * Makes compaction rarer in a store with many keys, because each round scans all keys. For every this many steps of the last
 * scan, the log must grow by `leastEntries` entries before the next round. With the defaults, that is one new entry for each
 * key.
 */
const STEPS_PER_MIN_ENTRIES = 100;

/** The retry delays for a compaction round that could not begin: the normal delay, and the delay when disk space is short. */
const RETRY_MS = 1000;
const PRESSED_RETRY_MS = 100;
/**
 * Limits the share of time spent on freeing disk space. After a compaction round for that purpose, the next one waits this
 * many times as long as the round took, but between `MIN_PAUSE_MS` and `MAX_PAUSE_MS`.
 */
const PAUSE_FACTOR = 10;
const MIN_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 10_000;
/** Deleted data triggers a round when it reaches both this fraction of the database and this fraction of `leastBytes`. */
const FREED_SHARE_OF_DATABASE = 1 / 4;
const FREED_SHARE_OF_MIN_BYTES = 1 / 32;
/**
 * The log is compacted to free disk space when its size reaches both this fraction of the free space and the next constant's
 * fraction of the database.
 */
const LOG_SHARE_OF_LEFT = 1 / 2;
const LOG_SHARE_OF_DATABASE = 1 / 64;
/**
 * Compaction normally keeps up to `keptBytes` of the newest entries. A round that must free disk space keeps at most this
 * fraction of `keptBytes`, or of the free space if that is smaller.
 */
const KEPT_SHARE = 1 / 8;

/** A round is postponed unless it can remove this fraction of the applied entries since the last round. */
const MIN_REMOVED_SHARE = 1 / 4;
/** If the needed entries are unknown, the next attempt waits until the log has grown by this fraction. */
const BACKOFF_GROWTH_SHARE = 1 / 8;

/** Why a round begins: the log has grown, or space is to be freed. */
type CompactionCause = "growth" | "space";

/** The phases of a round, in order. Only a space round has the phase `release`. */
type CompactionPhase =
  | { readonly name: "idle" }
  | { readonly name: "due"; readonly cause: CompactionCause }
  | { readonly name: "release"; readonly steps: Iterator<void> }
  | { readonly name: "search"; readonly steps: Generator<void, NeededEntries> }
  | { readonly name: "sweep"; readonly needed: NeededEntries; reached: LogIndex }
  | { readonly name: "prune" }
  | { readonly name: "shrink" };

const IDLE: CompactionPhase = { name: "idle" };

/**
 * Log compaction. It keeps disk use and start-up time proportional to the live data, not to its history. Each node
 * compacts independently, in small steps, and needs no setting.
 *
 * A *growth* round starts when the new entries outnumber both the entries kept and the keys scanned last time, or when
 * the new bytes reach the bytes kept. A round reads all keys and all entries. So it costs a few microseconds per entry,
 * and the log is at most twice as large as it must be. It rests between its steps (round-pace.ts).
 *
 * A *space* round starts after large deletions, when the log is large compared with the free space, and on a full disk.
 * The state machine first releases deleted data. The round keeps few of the newest entries, and none for absent
 * followers.
 *
 * Both then take the same steps: the state machine finds the entries that it still needs; all others are removed, some
 * with each write; the state machine drops its records of removed entries; free space is returned.
 */
export class Compaction {
  /** `poll` has nothing to do before this time, unless the node is quiesced. A flush ends the pause. */
  pollAt: number = EVERY_TURN;
  readonly #parts: CompactionParts;
  readonly #peerFacts: PeerFacts;
  readonly #snapshotSender: SnapshotSender;
  readonly #backups: Backups;
  readonly #limits: CompactionLimits;
  readonly #retention: LogRetention;
  readonly #pace: RoundPace;
  #phase: CompactionPhase = IDLE;
  /**
   * No compaction round begins until this index is applied. This is a backoff: it is set when a round was abandoned because
   * the state machine could not list the entries that it still needs.
   */
  #notBefore: LogIndex = 0;
  /**
   * The number of steps that the last search for needed entries took. It estimates the number of keys. The log's length
   * cannot serve for that, because one entry may write many keys.
   */
  #searchSteps = 0;
  /** The last log index that the current compaction round covers. */
  #upTo: LogIndex = 0;
  /**
   * The backoff after a compaction round was skipped because it would have removed too few entries. A quiesced node has no
   * timer to end it. So it also ends when the node enters or leaves the quiesced state, or stores its state while quiesced.
   */
  #blocked: { until: number; quiescedFrom: LogIndex | null } = {
    until: Number.NEGATIVE_INFINITY,
    quiescedFrom: null,
  };
  /**
   * The last compaction round that ran to free space: the applied index at its start, its start time, and the end of the
   * pause after it. `pauseUntil` is Infinity while that round runs.
   */
  #forSpace = { applied: 0, begunAt: 0, pauseUntil: Number.NEGATIVE_INFINITY };
  /**
   * Set if the last compaction round could not free all the space that it should have, for example because a follower still
   * needed entries. Another round begins when the entries up to this index may be removed; with 0, in any case.
   */
  #unfinished: LogIndex | null = null;

  constructor(
    parts: CompactionParts,
    peerFacts: PeerFacts,
    snapshotSender: SnapshotSender,
    backups: Backups,
  ) {
    this.#parts = parts;
    this.#peerFacts = peerFacts;
    this.#snapshotSender = snapshotSender;
    this.#backups = backups;
    this.#limits = { ...DEFAULT_COMPACTION, ...parts.options.compaction };
    this.#retention = new LogRetention(parts, peerFacts, snapshotSender, this.#limits);
    this.#pace = new RoundPace(parts);
    // The count of deleted bytes, which triggers compaction, is lost in a restart. So plan one round at startup, in case
    // much was deleted just before. Skip it if the node was quiesced, because it had then finished compacting.
    const hadFinished = parts.raft.quiet && (!parts.lifecycle.defersFlush || parts.log.isSettled);
    if (this.hasMuchData && !hadFinished && "reclaimer" in parts.options.stateMachine) this.#unfinished = 0;
  }

  /** Whether the node holds so much data that compacting after a deletion can be worthwhile. */
  get hasMuchData(): boolean {
    const { log } = this.#parts;
    return log.start.bytes + log.bytes >= FREED_SHARE_OF_MIN_BYTES * this.#limits.leastBytes;
  }

  get isIdle(): boolean {
    return this.#phase.name === "idle";
  }

  /** When a resting round needs its next turn. */
  get deadline(): number {
    return this.#pace.deadline;
  }

  /** Whether the current phase needs a write. */
  get needsWrite(): boolean {
    const phase = this.#phase;
    if (phase.name === "idle" || phase.name === "search" || this.#pace.isResting) return false;
    if (phase.name === "shrink") return true;
    if (this.#areCopiesRead) return false;
    return phase.name !== "sweep" || this.#sweepLimit > phase.reached;
  }

  /** Whether the next storage write must flush all applied state. */
  get needsFlush(): boolean {
    return (this.#phase.name === "due" || this.#phase.name === "release") && this.needsWrite;
  }

  /** Decides whether a compaction round is due, or continues the search for needed entries. */
  poll(now: number): void {
    this.#decide(now);
    this.pollAt = this.isIdle ? now + PRESSED_RETRY_MS : EVERY_TURN;
  }

  #decide(now: number): void {
    this.#retention.poll(now);
    if (this.#snapshotSender.areRead && (this.#isLogCrowdingDisk || this.#isMuchFreed)) {
      this.#snapshotSender.endIdle(now, (follower) => this.#peerFacts.canReach(follower));
    }
    if (!this.isIdle) this.#continueRound(now);
    if (this.#phase.name !== "idle" || !this.#mayBegin) return;
    const cause = this.#checkDue(now);
    if (cause !== null) this.#phase = { name: "due", cause };
  }

  #continueRound(now: number): void {
    // A space round must wait for this round, so hurry.
    if (this.#isLogCrowdingDisk || this.#isMuchFreed || this.#parts.diskQuota.isFull) this.#pace.end();
    this.#pace.poll(now);
    const phase = this.#phase;
    if (phase.name === "search" && !this.#pace.isResting) this.#pace.step(() => this.#search(phase.steps));
  }

  get #mayBegin(): boolean {
    const { log, raft, applier } = this.#parts;
    if (log.applied < this.#notBefore || this.#areCopiesRead || applier.problem !== null) return false;
    // Followers that need removed entries get a snapshot, so all members must support snapshots.
    const clusterVersion = raft.configuration?.level ?? FIRST_CLUSTER_VERSION;
    return clusterVersion >= CLUSTER_VERSION_WITH_SNAPSHOTS && raft.configurationIndex <= log.applied;
  }

  /** Returns why a round should begin now, or null. Starts the backoff `#blocked` if a round would remove too little. */
  #checkDue(now: number): CompactionCause | null {
    const { log, raft, diskQuota, applier } = this.#parts;
    const { applied, pauseUntil } = this.#forSpace;
    const hasChanged = log.applied > applied;
    // A quiesced node skips the pause between rounds, because it has no timer to end the pause.
    const isRested = now >= pauseUntil || (raft.quiet && hasChanged);
    if (isRested && (this.#isMuchFreed || (diskQuota.isFull && hasChanged))) return "space";

    const unfinished = isRested || raft.quiet ? this.#unfinished : null;
    // Disk pressure matters only if a round could remove an entry. A round can reach the applied index minus 1, because it
    // first flushes all applied entries and always keeps the newest one.
    const isCrowding = applier.applied - 1 > log.start.index && this.#isLogCrowdingDisk;
    const hasGrown = this.#hasGrown;
    if (unfinished === null && !isCrowding && !hasGrown) return null;
    const quiescedFrom = raft.quiet ? applier.replayFrom : null;
    if (now < this.#blocked.until && quiescedFrom === this.#blocked.quiescedFrom) return null;
    if (unfinished !== null && this.#heldFrom(now) >= unfinished) return "space";
    const minRemoved = Math.max(1, MIN_REMOVED_SHARE * (log.applied - log.start.index));
    if (isCrowding && this.#heldFrom(now) - log.start.index >= minRemoved) return "space";
    if (hasGrown && this.#removable("growth", now) - log.start.index >= minRemoved) return "growth";
    this.#blocked = { until: now + (isCrowding ? PRESSED_RETRY_MS : RETRY_MS), quiescedFrom };
    return null;
  }

  get #hasGrown(): boolean {
    const { start, bytes, applied } = this.#parts.log;
    const { leastEntries, leastBytes, keptEntries, keptBytes } = this.#limits;
    const forSearch = (leastEntries * this.#searchSteps) / STEPS_PER_MIN_ENTRIES;
    return (
      applied - start.index >= keptEntries + Math.max(leastEntries, start.rows, forSearch) ||
      bytes >= keptBytes + Math.max(leastBytes, start.bytes)
    );
  }

  get #isLogCrowdingDisk(): boolean {
    const { log, diskQuota } = this.#parts;
    return (
      log.bytes >= LOG_SHARE_OF_LEFT * diskQuota.left && log.bytes >= LOG_SHARE_OF_DATABASE * this.#usedBytes
    );
  }

  get #isMuchFreed(): boolean {
    const freed = this.#parts.options.stateMachine.reclaimer?.freedBytes ?? 0;
    return (
      freed >= FREED_SHARE_OF_MIN_BYTES * this.#limits.leastBytes &&
      freed >= FREED_SHARE_OF_DATABASE * this.#usedBytes
    );
  }

  get #usedBytes(): number {
    const { log, diskQuota } = this.#parts;
    return diskQuota.space?.used ?? log.start.bytes + log.bytes;
  }

  /** Returns the last index that compaction may remove to free space. Followers or the next restart need the later entries. */
  #heldFrom(now: number): LogIndex {
    const { applier, options } = this.#parts;
    return Math.min(
      this.#retention.limit(now, true),
      options.stateMachine.volatile ? applier.replayFrom : applier.applied,
    );
  }

  /** The last entry that a round may remove now. */
  #removable(cause: CompactionCause, now: number): LogIndex {
    const { log, applier } = this.#parts;
    const held = Math.min(this.#retention.limit(now, cause === "space"), applier.replayFrom);
    return held <= log.start.index ? log.start.index : Math.min(held, this.#beforeNewest(cause));
  }

  /** Returns the last index before the newest entries, which a round always keeps. */
  #beforeNewest(cause: CompactionCause): LogIndex {
    const { log, diskQuota } = this.#parts;
    const { keptEntries, keptBytes } = this.#limits;
    const bytes = cause === "growth" ? keptBytes : KEPT_SHARE * Math.min(keptBytes, diskQuota.left);
    let kept = Math.min(keptEntries, log.applied - log.start.index);
    while (kept > 1 && log.bytesAfter(log.applied - kept) > bytes) kept = Math.floor(kept / 2);
    return log.applied - kept;
  }

  /** Runs the next compaction step inside a write transaction. `isFlushed` is the value of `needsFlush` before the transaction. */
  write(isFlushed: boolean): void {
    if (this.needsWrite && (isFlushed || !this.needsFlush)) this.#pace.step(() => this.#writeStep());
  }

  #writeStep(): void {
    const { log, applier, options, clock } = this.#parts;
    const phase = this.#phase;
    switch (phase.name) {
      case "due":
        if (phase.cause === "space") {
          this.#beginRelease();
          return;
        }
        this.#pace.begin();
        this.#beginSearch(this.#removable("growth", clock.now()));
        return;
      case "release":
        if (phase.steps.next().done) this.#endRelease();
        return;
      case "sweep":
        phase.reached = log.sweep(phase.reached, this.#sweepLimit, phase.needed);
        if (phase.reached >= this.#upTo) this.#phase = { name: "prune" };
        return;
      case "prune":
        if (applier.compactStep(this.#upTo)) this.#phase = { name: "shrink" };
        return;
      default:
        if (options.storage.shrinkSome?.() !== true) this.#end();
    }
  }

  #beginRelease(): void {
    const { log, options, clock, diskQuota, applier } = this.#parts;
    const { reclaimer } = options.stateMachine;
    // A state machine that lives in memory has a stored copy of its state, which still includes deleted data. Replace that
    // copy to free space, but only if the disk can hold the new copy in the write-ahead log meanwhile.
    if (diskQuota.isFull && diskQuota.lacking(this.#usedBytes) === 0) applier.storeStateSoon();
    this.#forSpace = { applied: log.applied, begunAt: clock.now(), pauseUntil: Number.POSITIVE_INFINITY };
    if (reclaimer === undefined) this.#endRelease();
    else this.#phase = { name: "release", steps: reclaimer.release() };
  }

  #endRelease(): void {
    const { diskQuota, options, clock } = this.#parts;
    // End the round if it would free too little. The size of a deleted key prefix is known only now that its keys have been
    // released.
    if (!this.#isMuchFreed && !this.#isLogCrowdingDisk && !diskQuota.isFull && this.#unfinished === null) {
      this.#end();
      return;
    }
    options.stateMachine.reclaimer?.recount();
    const wanted = this.#beforeNewest("space");
    this.#unfinished = this.#heldFrom(clock.now()) < wanted ? wanted : null;
    this.#beginSearch(this.#removable("space", clock.now()));
  }

  #beginSearch(upTo: LogIndex): void {
    const { log, applier, raft, clock } = this.#parts;
    const steps = applier.neededEntries(upTo);
    if (steps === null)
      this.#notBefore = log.applied + 1 + Math.floor(BACKOFF_GROWTH_SHARE * (log.applied - log.start.index));
    if (steps === null || upTo === 0) {
      this.#end();
      return;
    }
    // Tell the Raft instance that the entries up to `upTo` are about to be removed, so that it stops sending them to
    // followers.
    raft.step({ type: "shortened", index: upTo }, clock.now());
    this.#upTo = upTo;
    this.#searchSteps = 0;
    this.#phase = { name: "search", steps };
    this.#search(steps);
  }

  #search(steps: Generator<void, NeededEntries>): void {
    const next = steps.next();
    this.#searchSteps++;
    this.#parts.turns.schedule();
    if (!next.done) return;
    if (next.value.hasMoreSparse) this.#unfinished ??= 0;
    this.#phase = { name: "sweep", needed: next.value, reached: 0 };
  }

  /** Aborts the round, because all entries that it would remove are being erased. */
  abandon(): void {
    this.#unfinished = null;
    this.#end();
  }

  #end(): void {
    this.#phase = IDLE;
    this.#pace.end();
    this.#parts.diskQuota.pollSoon();
    const forSpace = this.#forSpace;
    const wasSpaceRound = forSpace.pauseUntil === Number.POSITIVE_INFINITY;
    if (!wasSpaceRound) return;
    const now = this.#parts.clock.now();
    const pauseMs = Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (now - forSpace.begunAt)));
    forSpace.pauseUntil = now + pauseMs;
  }

  /** Whether a snapshot or a backup of this node's data is being read. */
  get #areCopiesRead(): boolean {
    return this.#snapshotSender.areRead || this.#backups.areRead;
  }

  /** The last index that may be removed now. Later entries may still be needed by a reader that is listing the log. */
  get #sweepLimit(): LogIndex {
    return Math.min(this.#upTo, this.#parts.tail.firstListed - 1);
  }
}
