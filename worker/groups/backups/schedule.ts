import { messageOf } from "../../../shared/errors.ts";
import type { BackupProgress, HeldState } from "../../../shared/groups/member-rpc.ts";
import type { RaftNode } from "../../../shared/node/node.ts";
import type { LoggedChange } from "../../../shared/programs/objects/object-policy.ts";
import { objectPolicyOf } from "../../../shared/programs/objects/object-policy.ts";
import type { LogIndex, Term } from "../../../shared/raft/types.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import { CONFIRM_MS, FOLLOWER_DELAY_MS } from "../../../shared/replica/timers/host-alarm.ts";
import { printable } from "../../../shared/text/printable.ts";
import type { EdgeNode } from "../../durable-object/node.ts";
import type { PlatformStorage } from "../../platform/platform-types.ts";
import {
  BACKUP_LEAD_MS,
  FIRST_BACKUP_RETRY_MS,
  MAX_BACKUP_RETRY_MS,
  MAX_BACKUP_SKEW_MS,
} from "../defaults.ts";
import type { AskPeers } from "../first-index.ts";
import type { BackupBucket } from "./bucket.ts";

interface ScheduledGroup {
  name(): string;
  readonly askPeers: AskPeers;
  /** Exports the state by a linearizable read. */
  readState(): Promise<HeldState>;
}

/** `term` is the last term in which this member, as the leader, asked its peers for their progress. */
type StoredProgress = BackupProgress & { readonly term: Term };

const PROGRESS_KEY = "backup-progress";
const NO_PROGRESS: StoredProgress = { index: 0, time: 0, triedAt: 0, failingSince: null, term: 0 };

/**
 * A member's part in its group's scheduled backups.
 *
 * A backup is pending while the log has a change after `BackupProgress.index`. Every member works that out from its own log,
 * and sets its alarm in the write that stores the change. The leader backs up whenever it is awake and `everyMs` has passed, so
 * its alarm rarely fires. It then tells its peers, which clear theirs. A follower's alarm only wakes or elects a leader.
 *
 * Progress is not in the log, where it would cost another commit. A member that misses some only wakes needlessly, and asks.
 */
export class BackupSchedule {
  readonly #bucket: BackupBucket;
  readonly #kv: PlatformStorage["kv"];
  readonly #host: EdgeNode<StateMachine>;
  readonly #group: ScheduledGroup;
  #stored: StoredProgress | undefined;
  /** The result of searching the log from `after` to `last`. */
  #search: {
    readonly after: LogIndex;
    readonly last: RaftNode["lastEntry"];
    readonly change: LoggedChange | null;
  } | null = null;
  #hasWoken = false;
  #isRunning = false;
  /** When the alarm fires next if a backup is overdue. */
  #checkAt = 0;

  constructor(
    bucket: BackupBucket,
    kv: PlatformStorage["kv"],
    host: EdgeNode<StateMachine>,
    group: ScheduledGroup,
  ) {
    this.#bucket = bucket;
    this.#kv = kv;
    this.#host = host;
    this.#group = group;
  }

  /** For /health. */
  get warning(): string | null {
    const { failingSince } = this.#progress;
    if (failingSince === null) return null;
    return `backups have been failing since ${new Date(failingSince).toISOString()}: see the Worker's log`;
  }

  /** Sets the alarm, and starts a backup if one may start now. Returns whether one is overdue. Call it after each loop turn. */
  poll(): boolean {
    const node = this.#host.current?.node;
    if (node === undefined || node.isRestarting) return false;
    this.#hasWoken ||= !node.isQuiesced;
    const progress = this.#progress;
    // A group from before the option waits for its next wakeup, which /health or /status must not cause.
    const change = this.#hasWoken || progress.triedAt > 0 ? this.#firstUnsaved(node) : null;
    if (change === null) {
      this.#host.setBackupTime(null);
      return false;
    }
    const now = Date.now();
    const { earliest, latest } = windowOf(progress, change.time, this.#bucket.everyMs);
    const leads = node.leader === node.id;
    const dueAt = leads ? latest : latest + FOLLOWER_DELAY_MS;
    if (dueAt <= now && this.#checkAt <= now) this.#checkAt = now + pauseAfter(now - dueAt);
    this.#host.setBackupTime(dueAt > now ? dueAt : this.#checkAt);
    if (leads && !node.isQuiesced && !this.#isRunning && now >= earliest && node.appliedIndex >= change.index)
      void this.#run(node);
    return dueAt <= now;
  }

  /** Handles the Durable Object's alarm, whatever it was set for. Never rejects. */
  async ring(): Promise<void> {
    if (this.#host.isBlank) return;
    this.#hasWoken = true;
    try {
      const { node } = await this.#host.running();
      if (!this.poll()) return;
      // The read wakes the leader, or leads to an election. Its failure needs no handling, because `poll` has set the alarm.
      void node.read({ timeoutMs: CONFIRM_MS, forward: true }).catch(() => undefined);
      if (node.leader !== node.id) await this.#learnFromPeers();
    } catch {
      // Without a node it is unknown whether a backup is pending. The supervisor has logged the cause.
      this.#host.setBackupTime(Date.now() + MAX_BACKUP_RETRY_MS);
    }
  }

  /** Records a peer's progress, and returns this member's. */
  exchange(theirs: BackupProgress): BackupProgress {
    this.#merge(theirs);
    const node = this.#host.current?.node;
    const progress = this.#progress;
    if (node === undefined || node.isRestarting || this.#firstUnsaved(node) !== null) return progress;
    // The peer may have compacted entries that, as this member can still see, changed nothing.
    return { ...progress, index: Math.max(progress.index, node.appliedIndex) };
  }

  get #progress(): StoredProgress {
    this.#stored ??= (this.#kv.get(PROGRESS_KEY) as StoredProgress | undefined) ?? NO_PROGRESS;
    this.#stored = withoutFutureTimes(this.#stored);
    return this.#stored;
  }

  #merge(given: BackupProgress, term = this.#progress.term): void {
    const own = this.#progress;
    const other = withoutFutureTimes(given);
    // A deposed leader can fail after its successor has made the backup, so the later backup counts before the later attempt.
    const isLater = other.time === own.time ? other.triedAt > own.triedAt : other.time > own.time;
    const { triedAt, failingSince } = isLater ? other : own;
    const index = Math.max(own.index, other.index);
    const time = Math.max(own.time, other.time);
    if (index === own.index && time === own.time && triedAt === own.triedAt) return;
    this.#stored = { index, time, triedAt, failingSince, term };
    this.#kv.put(PROGRESS_KEY, this.#stored);
    this.poll();
  }

  /** Returns the first change that is in no backup. Searches only the entries that are new since the last call. */
  #firstUnsaved(node: RaftNode): LoggedChange | null {
    const after = this.#progress.index;
    const last = node.lastEntry;
    // Entries can only be replaced by those of another term.
    const known = this.#search?.after === after && this.#search.last.term === last.term ? this.#search : null;
    if (known?.change) return known.change;
    const found = objectPolicyOf(node)?.firstChangeAfter(Math.max(after, known?.last.index ?? 0)) ?? null;
    // A wrong clock may have put the log's timestamps far ahead.
    const change = found && { index: found.index, time: Math.min(found.time, Date.now()) };
    this.#search = { after, last, change };
    return change;
  }

  async #learnFromPeers(): Promise<void> {
    const asked = this.#group.askPeers({ backupProgress: this.#progress });
    for (const answer of await Promise.all(asked))
      if (answer !== null && answer.error === undefined && answer.value)
        this.#merge(answer.value as BackupProgress);
  }

  async #run(node: RaftNode): Promise<void> {
    this.#isRunning = true;
    try {
      const { term } = node.lastEntry;
      if (this.#progress.term === term) await this.#backUp(node, term);
      else {
        // An earlier leader may have made a backup while this member was down.
        await this.#learnFromPeers();
        this.#stored = { ...this.#progress, term };
        node.wake();
      }
    } catch (error) {
      this.#logFailure(error);
    } finally {
      this.#isRunning = false;
    }
    this.poll();
  }

  async #backUp(node: RaftNode, term: Term): Promise<void> {
    const name = this.#group.name();
    const before = this.#progress;
    let saved: Pick<BackupProgress, "index" | "time"> | undefined;
    try {
      const { bytes, index } = await this.#group.readState();
      // A resumed leader may learn only from this read that it was replaced, and its successor may have made the backup.
      if (node.leader !== node.id || node.lastEntry.term !== term) return;
      const time = Date.now();
      // A deleted group has nothing to save.
      if (bytes !== null) await this.#bucket.save(name, bytes, time);
      saved = { index, time: bytes === null ? before.time : time };
    } catch (error) {
      this.#logFailure(error);
    }
    // The attempt must count as the latest, also if the clock has not advanced.
    const triedAt = Math.max(Date.now(), this.#progress.triedAt + 1);
    this.#merge({
      ...before,
      ...saved,
      triedAt,
      failingSince: saved ? null : (before.failingSince ?? triedAt),
    });
    await Promise.all(this.#group.askPeers({ backupProgress: this.#progress }));
    if (saved !== undefined && saved.time > before.time) await this.#bucket.prune(name);
  }

  #logFailure(error: unknown): void {
    const { label } = this.#host.identity;
    console.error(
      printable(`[Node ${label}] Warning: the backup failed, and will be retried: ${messageOf(error)}`),
    );
  }
}

/** Returns when the next backup may start, and when it must, if the first unsaved change was made at `changedAt`. */
function windowOf(
  { time, triedAt, failingSince }: BackupProgress,
  changedAt: number,
  everyMs: number,
): { earliest: number; latest: number } {
  const earliest = time + everyMs;
  if (failingSince !== null) {
    const retryAt = triedAt + pauseAfter(triedAt - failingSince);
    return { earliest: retryAt, latest: retryAt };
  }
  return {
    earliest,
    latest: Math.max(earliest, changedAt + everyMs - Math.min(BACKUP_LEAD_MS, everyMs / 2)),
  };
}

/** The pause before the next attempt equals the time already lost, so it doubles without a counter. */
function pauseAfter(lostMs: number): number {
  return Math.min(Math.max(lostMs, FIRST_BACKUP_RETRY_MS), MAX_BACKUP_RETRY_MS);
}

function withoutFutureTimes<Progress extends BackupProgress>(progress: Progress): Progress {
  const isAhead = Math.max(progress.time, progress.triedAt) > Date.now() + MAX_BACKUP_SKEW_MS;
  return isAhead ? { ...progress, time: 0, triedAt: 1 } : progress;
}
