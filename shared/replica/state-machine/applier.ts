import { RaftLiteError } from "../../errors.ts";
import { isRefusal } from "../../protocol/refusal.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { DurableStorage } from "../../storage/port.ts";
import { checkStoredKind } from "../../storage/stored-kind.ts";
import { CommandDedup } from "../dedup/command-dedup.ts";
import type { LogTail } from "../log/log-tail.ts";
import { CommonVersion } from "./common-version.ts";
import { Eraser } from "./eraser.ts";
import type { MachineKind } from "./kind.ts";
import { kindOf } from "./kind.ts";
import { openStateMachine } from "./open-state-machine.ts";
import type { Persistence } from "./persistence.ts";
import type { PersistenceHooks } from "./persistence-kinds.ts";
import { persistenceOf } from "./persistence-kinds.ts";
import type { StateMachine } from "./state-machine.ts";
import type { SnapshotLimits } from "./stored-state.ts";
import type { DescribedCopy } from "./table-copies.ts";
import { WORK_PER_TURN } from "./work.ts";

/**
 * One loop turn applies at most this many entries, so that other events are handled in between. A restart may replay
 * thousands.
 */
const ENTRIES_PER_TURN = 2000;
const BYTES_PER_TURN = 8 << 20;

/**
 * At most this many entries are applied between two flushes. The limit bounds the entries that a restart after a crash must
 * apply again. It also bounds how long a flush blocks the event loop: mostly a fraction of a millisecond, and two
 * milliseconds for a thousand changes if the key table is written too. (`FLUSH_BYTES` holds that many changes, in batches of
 * 100 puts.)
 */
const DEFAULT_FLUSH_ENTRIES = 1024;
const FLUSH_BYTES = 256 << 10;
/**
 * Applied changes are flushed after this time at the latest. The delay matters after a crash: until the node finds a leader,
 * it cannot serve stale reads of keys with unflushed changes.
 */
const DEFAULT_FLUSH_AFTER_MS = 1000;

/** How much may be applied before it is written (NodeOptions). */
export interface FlushLimits extends SnapshotLimits {
  readonly flushEntries?: number | undefined;
  readonly flushAfterMs?: number | undefined;
  readonly keptResultBytes?: number | undefined;
}

export interface ApplierHooks extends PersistenceHooks {
  /** Called before the state and the log up to `index` are erased. The callback must close everything that still reads them. */
  readonly erasing?: (index: LogIndex) => void;
  /** Called when the applier gets a `warning`. */
  readonly warn?: (warning: string) => void;
}

/** Reported instead of a result for an entry that was skipped, because its idempotency key had expired. */
export const CALL_EXPIRED = Symbol("call expired");

/** Applies committed entries in order, each command once, and buffers the changes for the next flush. */
export class Applier {
  readonly dedup: CommandDedup;
  /**
   * More entries are committed, but the state machine already holds as much as one flush should write. The node must flush as
   * soon as it can. Every call of `flush` clears this, even if the flush is held, so applying waits for at most one write.
   */
  isFlushOverdue = false;
  readonly #storage: DurableStorage;
  readonly #stateMachine: StateMachine;
  readonly #kind: MachineKind;
  readonly #log: LogStore;
  readonly #tail: LogTail;
  readonly #persistence: Persistence;
  readonly #eraser: Eraser;
  readonly #checkKind: () => void;
  #appliedTime = 0;
  /** When entries were applied last, by the monotonic clock. */
  #appliedAt = 0;
  readonly #flushEntries: number;
  readonly #flushAfterMs: number;
  #applied: LogIndex;
  #appliedTerm: Term = 0;
  /** The index up to which entries are to be applied: the commit index, until `takeLastState`. */
  #target: LogIndex;
  readonly #version: CommonVersion;
  /** Bytes of entries that were applied since the last flush. */
  #unflushedBytes = 0;
  /** When the oldest unflushed entry was applied. Meaningless while everything is flushed. */
  #dirtySince = 0;
  readonly #fail: (error: unknown) => void;
  readonly #warn: ApplierHooks["warn"];
  #flushHolds = 0;
  #hasWarned = false;
  /** Set by `takeLastState`. */
  #isFinished = false;
  /**
   * The last entry whose result was passed to the callback of `applySome` before the restart. Entries up to this index are
   * replayed if the stored state is older, and their results are not passed on a second time.
   */
  readonly reportedIndex: LogIndex;

  constructor(
    storage: DurableStorage,
    stateMachine: StateMachine,
    log: LogStore,
    tail: LogTail,
    hooks: ApplierHooks,
    limits: FlushLimits = {},
  ) {
    this.#storage = storage;
    this.#fail = hooks.fail;
    this.#warn = hooks.warn;
    this.#flushEntries = limits.flushEntries ?? DEFAULT_FLUSH_ENTRIES;
    this.#flushAfterMs = limits.flushAfterMs ?? DEFAULT_FLUSH_AFTER_MS;
    this.#stateMachine = stateMachine;
    this.#kind = kindOf(stateMachine);
    this.#log = log;
    this.#tail = tail;
    this.#target = log.applied;
    this.reportedIndex = log.committed;
    this.#checkKind = checkStoredKind(storage, log, stateMachine, this.#kind.tables);
    const persistence = persistenceOf(stateMachine, storage, hooks, limits);
    this.#persistence = persistence;
    // A volatile state machine restarts from its stored snapshot (`found`), and applies the later entries again. The dedup
    // state must come from the same snapshot, or those entries would be skipped as duplicates.
    const { found } = persistence;
    // Start no lower than just before the log's first entry. That entry's index is above 1 if the cluster was restored from
    // a backup, and no earlier entries exist to replay.
    this.#applied = found ? Math.max(found.index, log.firstIndex - 1) : log.applied;
    if (this.#applied < log.start.index) throw stateNotRestoredError(log.start.index);
    this.#appliedTerm = found?.term ?? 0;
    const placed = log.configurations.findLast((one) => one.index <= this.#applied);
    this.#version = new CommonVersion(stateMachine, placed?.configuration);
    this.dedup = CommandDedup.open(storage, found ? found.sessions : null, limits.keptResultBytes);
    this.#eraser = new Eraser({
      storage,
      stateMachine,
      log,
      persistence,
      dedup: this.dedup,
      erasing: hooks.erasing,
    });
  }

  /** Opens the state machine, step by step. All steps must be done before anything else is called. `isOffline`: see `openStateMachine`. */
  *opening({ isOffline = false } = {}): Generator<void, void> {
    yield* openStateMachine(
      this.#stateMachine,
      this.#storage,
      this.#applied,
      this.#fail,
      isOffline,
      this.#checkKind,
    );
    if (this.problem === null) this.#persistence.restore?.();
    if (!isOffline) this.#persistence.checkTables?.();
  }

  get applied(): LogIndex {
    return this.#applied;
  }

  /** The term of the last applied entry; 0 if it is unknown because that entry was applied before the restart. */
  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  /** The timestamp of the last applied entry; 0 if it is unknown, as for `appliedTerm`. */
  get appliedTime(): number {
    return this.#appliedTime;
  }

  /**
   * The index after which the next start replays the log. Entries up to it are not needed to rebuild the state. For a
   * volatile state machine it is the index of the last stored state, or 0 if there is none.
   */
  get replayFrom(): LogIndex {
    return this.#persistence.index ?? this.#log.applied;
  }

  /** Why this program is too old to apply the log, or null. Once there is a problem, no further entry is applied. */
  get problem(): string | null {
    return this.#version.problem;
  }

  /** Why the state may lack acknowledged commands, or null. */
  get warning(): string | null {
    return this.#kind.warning ?? null;
  }

  /** See `CommonVersion.lacksClusterVersion`. */
  get lacksClusterVersion(): boolean {
    return this.#version.lacksClusterVersion;
  }

  /** The cluster version as of the last applied entry. */
  get clusterVersion(): number {
    return this.#version.clusterVersion;
  }

  /** The state machine's version in force as of the last applied entry. */
  get version(): number {
    return this.#version.version;
  }

  /**
   * The index up to which this process will apply no more entries, so the node need not keep them in memory. Normally it is
   * the applied index. After a `problem` has stopped applying permanently, it is the commit index.
   */
  get passed(): LogIndex {
    return this.problem === null ? this.#applied : this.#target;
  }

  /**
   * Finds the entries whose payloads the state machine still reads (`StateMachine.neededEntries`). Returns null if that is
   * unknown, in which case the log must keep all entries.
   */
  neededEntries(upTo?: LogIndex): Generator<void, NeededEntries> | null {
    return this.#persistence.neededEntries(upTo);
  }

  /**
   * Adapts a state that was restored from a backup to the new cluster, whose log begins at `index`. Runs inside the caller's
   * transaction. This applier must not apply any entry afterwards.
   */
  beginNewCluster(index: LogIndex): void {
    this.#persistence.beginNewCluster?.(index);
    this.#stateMachine.beginNewCluster?.(index);
  }

  /** Requests that a volatile state machine's state be stored again, even if few entries were applied since the last time. */
  storeStateSoon(): void {
    this.#persistence.request?.();
  }

  /**
   * Whether a clean stop stores the state. A log of changes needs none, because its replay runs no handler. A state with a
   * `warning` is not stored, because a replay with a corrected program repairs it.
   */
  get storesAtStop(): boolean {
    const isReplayedByHandlers = this.#persistence.takeWhole !== undefined && this.#kind.costs === undefined;
    return isReplayedByHandlers && this.problem === null && this.warning === null;
  }

  /** Serializes the state for the next flush, unless it exceeds `maxBytes`. No entry is applied afterwards. */
  takeLastState(maxBytes: number): void {
    this.#isFinished = true;
    this.#target = this.#applied;
    if (this.storesAtStop)
      this.#persistence.takeWhole?.(this.#applied, this.#appliedTerm, this.dedup, maxBytes);
  }

  /** Whether all committed entries are applied, and a restart would replay more of them than `snapshotAfterEntries` allows. */
  get hasLongReplay(): boolean {
    return this.#persistence.hasLongReplay === true && this.problem === null && !this.isBehind;
  }

  /** See `StateMachine.compactStep`. */
  compactStep(upTo: LogIndex): boolean {
    return this.#stateMachine.compactStep?.(upTo) ?? true;
  }

  /** Begins a copy of the state for another node. Returns null if the state machine offers no copy. Throws `no-copy`. */
  copyState(): DescribedCopy | null {
    return this.#persistence.copy();
  }

  /** Nothing is flushed now, because the state machine's tables are being copied. */
  get isFlushHeld(): boolean {
    return this.#flushHolds > 0 || this.#persistence.isFlushHeld === true;
  }

  /** Keeps a state in tables from being flushed, until the returned function is called. */
  holdFlushes(): () => void {
    this.#flushHolds++;
    return () => void this.#flushHolds--;
  }

  /**
   * Keeps unflushed changes out of the tables of an incoming snapshot. Runs in the transaction that replaces the tables. A
   * state machine with `close` discards its changes when it is closed. One without `close` would write them at its next
   * flush, so it is flushed now, into the old tables.
   */
  dropUnflushed(): void {
    if (this.#hasUnwritten && this.#stateMachine.close === undefined) this.#stateMachine.flush();
  }

  /** `applySome` has something to do. */
  get isBehind(): boolean {
    const hasWork = this.#applied < this.#target || this.#persistence.isDue === true;
    return hasWork && this.problem === null && !this.#eraser.awaitsWrite;
  }

  /** Whether applied changes, or a volatile state machine's snapshot, are waiting to be written. */
  get isDirty(): boolean {
    return (this.#hasUnwritten && !this.isFlushHeld) || this.hasUnwrittenSnapshot;
  }

  get hasUnwrittenSnapshot(): boolean {
    return this.#persistence.isTaken === true;
  }

  /**
   * Whether entries beyond the stored applied index have been applied, and so need a flush. Entries that a volatile state
   * machine replays after a restart are not beyond that index.
   */
  get #hasUnwritten(): boolean {
    return this.#applied > this.#log.applied;
  }

  /** The deadline for flushing applied changes, even without another write; Infinity if everything is flushed. */
  get flushAt(): number {
    return this.isDirty ? this.#dirtySince + this.#flushAfterMs : Number.POSITIVE_INFINITY;
  }

  /** Restarts the interval until `flushAt`. */
  postponeFlush(now: number): void {
    this.#dirtySince = now;
  }

  /** Applies the entries that are known to be committed, in steps, before the node starts. */
  *replaying(now: number): Generator<void, void> {
    while (this.isBehind) {
      this.applySome(now, () => undefined);
      yield;
    }
  }

  commitTo(index: LogIndex): void {
    if (!this.#isFinished) this.#target = Math.max(this.#target, index);
  }

  /**
   * Applies a bounded number of entries, and calls `each` for every command that took effect. While a snapshot of a volatile
   * state machine is in progress, it serializes the next part of that snapshot instead.
   */
  applySome(now: number, each: (entry: LogEntry, result: unknown) => void): void {
    if (this.problem !== null) return;
    if (!this.isDirty) this.#dirtySince = now;
    if (this.#persistence.isDue) {
      this.#persistence.takePart?.(this.#applied, this.#appliedTerm, this.dedup);
      return;
    }
    this.#appliedAt = now;
    const { costs } = this.#kind;
    const maxWork = (costs?.replayWork ?? 0) + WORK_PER_TURN;
    let bytes = 0;
    const last = Math.min(this.#target, this.#applied + ENTRIES_PER_TURN);
    while (this.#applied < last && bytes < BYTES_PER_TURN) {
      for (const entry of this.#tail.read(this.#applied + 1, last, BYTES_PER_TURN - bytes)) {
        if (!this.#version.admits(entry)) return;
        if (entry.kind === "command" && this.#stateMachine.prepare?.(entry) === false) {
          this.#checkFlushLimit();
          return;
        }
        if (!this.#eraser.admits(entry, this.clusterVersion)) return;
        bytes += entry.size;
        this.#unflushedBytes += entry.size;
        this.#apply(entry, each);
        if (costs !== undefined && costs.replayWork >= maxWork) return;
      }
    }
    if (this.#applied < this.#target) this.#checkFlushLimit();
  }

  #checkFlushLimit(): void {
    this.isFlushOverdue = this.isDirty && this.#kind.isFlushFull?.() === true;
  }

  #apply(entry: LogEntry, each: (entry: LogEntry, result: unknown) => void): void {
    this.#applied = entry.index;
    this.#appliedTerm = entry.term;
    this.#appliedTime = entry.data.time;
    this.#persistence.recordApplied?.(entry);
    if (entry.configuration !== undefined) this.#version.follow(entry.configuration);
    if (entry.kind !== "command") return;
    // Skip duplicates: two leaders may each have appended the same command, and only the first entry takes effect.
    const skipped = this.dedup.skips(entry);
    if (skipped === "expired") each(entry, CALL_EXPIRED);
    if (skipped !== null) return;
    const result = this.#version.apply(entry);
    const { warning } = this.#kind;
    if (warning && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#warn?.(warning);
    }
    const isNew = entry.index > this.reportedIndex;
    if (this.#eraser.isDeletion(entry) && !isRefusal(result)) {
      this.#eraser.erase(entry, result);
      this.#unflushedBytes = 0;
    } else this.dedup.record(entry, result, isNew ? this.#appliedAt : undefined);
    if (isNew) each(entry, result);
  }

  /**
   * The timestamp of the entry at `replayFrom`, after a full flush. Idempotency keys that expired before this time may be
   * forgotten, because no restart replays an earlier entry. If the state is never stored, the last applied entry's time is
   * used: a restart then replays the whole log, which rebuilds all idempotency keys.
   */
  get #replayTime(): number {
    return this.#persistence.time ?? this.#appliedTime;
  }

  /**
   * Writes state, dedup table and applied index atomically, inside the node's transaction. Without `all` it waits until
   * enough has changed.
   */
  flush(all: boolean): void {
    this.isFlushOverdue = false;
    this.#flushApplied(all || this.hasUnwrittenSnapshot);
    this.#persistence.flush?.();
  }

  #flushApplied(all: boolean): void {
    if (!this.#hasUnwritten || this.isFlushHeld) return;
    const isDue =
      this.#applied - this.#log.applied >= this.#flushEntries ||
      this.#unflushedBytes >= FLUSH_BYTES ||
      this.#stateMachine.isFlushDue === true;
    if (!all && !isDue) return;
    this.#unflushedBytes = 0;
    this.#persistence.recordFlushed?.();
    this.#stateMachine.flush();
    this.dedup.flush(this.#replayTime, this.#appliedAt);
    this.#log.saveApplied(this.#applied);
  }
}

/** The error for a program that cannot restore the state that an earlier program stored. */
function stateNotRestoredError(start: LogIndex): RaftLiteError {
  const message =
    `The log was compacted up to Raft index ${start}, but this program's state machine cannot restore the stored ` +
    "state: define `snapshot` and `restore`";
  return new RaftLiteError("state-not-restored", message);
}
