import { findNode } from "../../raft/configuration.ts";
import type { AppendEntries, LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { RaftReader } from "../core.ts";
import type { DurableView } from "../durable-view.ts";
import type { Clock } from "../ports.ts";
import { CommitHistory } from "./commit-history.ts";
import type { LogTail } from "./log-tail.ts";

interface CatchUpParts {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly log: LogStore;
  readonly tail: LogTail;
  readonly raft: RaftReader;
  readonly durable: DurableView;
  readonly applier: { readonly applied: LogIndex };
}

/**
 * Tracks whether this node has caught up: it has applied what its leader had committed one election timeout ago.
 *
 * The leader sends that index as `pastCommit`. `leaderCommit` cannot reveal a lag, because it is capped at the end of the
 * follower's log.
 */
export class CatchUp {
  readonly #parts: CatchUpParts;
  readonly #history: CommitHistory;
  readonly #lastIndexAtStart: LogIndex;
  readonly #commitAtStart: LogIndex;
  /** The term of the leader that was heard last, and when that was. */
  #heard: { readonly term: Term; at: number } = { term: 0, at: 0 };
  /** The highest index that this node should have applied, according to this leader. null: the leader has not reported it yet. */
  #announcedDue: LogIndex | null = null;
  /** The last turn in which this node was caught up. */
  #caughtUpAt: number | null = null;
  #hasAppliedOwnJoin = false;
  /** No client's command has reached the state, and the cluster was not restored from a backup. */
  #isEmpty = true;

  constructor(parts: CatchUpParts) {
    this.#parts = parts;
    this.#lastIndexAtStart = parts.log.lastIndex;
    this.#commitAtStart = parts.durable.view.commitIndex;
    this.#history = new CommitHistory(this.#commitAtStart);
  }

  /** This node's commit index one election timeout ago. */
  get pastCommit(): LogIndex {
    const { clock, raft } = this.#parts;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    return this.#history.before(clock.now(), maxElectionTimeoutMs);
  }

  /** The index that this node should have applied by now. null: the leader has not reported it yet. */
  get dueIndex(): LogIndex | null {
    const { raft } = this.#parts;
    const { view } = this.#parts.durable;
    const announcedDue = raft.role === "Leader" ? 0 : this.#announcedDue;
    // A node normally has one election timeout to apply a committed entry before it counts as behind. Entries that were in
    // its log before the restart get no such grace period, even if it has only just learned that they are committed.
    const committedFromBefore = Math.min(view.commitIndex, this.#lastIndexAtStart);
    return announcedDue === null ? null : Math.max(announcedDue, committedFromBefore, this.pastCommit);
  }

  /** Why this node has not caught up; null when it has. */
  get problem(): string | null {
    const { raft, applier } = this.#parts;
    if (raft.snapshotFrom !== null) return `it is receiving a snapshot from leader ${raft.snapshotFrom}`;
    const { dueIndex } = this;
    if (dueIndex === null) return "it has not received the leader's commit index yet";
    const behind = dueIndex - applier.applied;
    if (behind > 0) return `it is catching up: ${behind} committed entries are not applied yet`;
    return this.hasData ? null : "it has no data yet";
  }

  /** Whether entries up to `dueIndex` are still missing from the log. Such a follower cannot acknowledge new entries. */
  get lacksEntries(): boolean {
    const { raft } = this.#parts;
    const { view } = this.#parts.durable;
    return raft.snapshotFrom !== null || (this.dueIndex ?? 0) > view.lastIndex;
  }

  /**
   * How long this node has been behind the leader. 0 if it has caught up, and Infinity if it has not caught up since it
   * started.
   */
  get behindMs(): number {
    const { raft, applier, clock } = this.#parts;
    if (raft.snapshotFrom === null && (this.dueIndex ?? 0) <= applier.applied) return 0;
    return clock.now() - (this.#caughtUpAt ?? Number.NEGATIVE_INFINITY);
  }

  /**
   * Whether this node has enough data to serve stale reads. Without this check, a new node would report existing keys as
   * missing. All of these must hold:
   *
   * - The node has applied the entry that made it a member, and so all data written before it joined.
   * - If it started with an empty log, it has caught up with the leader once.
   * - It is not both empty and known to be behind. This covers the first members, which join before there is any data.
   */
  get hasData(): boolean {
    if (this.#hasAppliedOwnJoin && !this.#isEmpty) return true;
    const { id, log, raft } = this.#parts;
    const reached = this.#reached;
    const { dueIndex } = this;
    const isBehind = raft.snapshotFrom !== null || reached < (dueIndex ?? 0);
    if (isBehind && this.#isEmpty) return false;
    if (this.#hasAppliedOwnJoin) return true;
    if (this.#lastIndexAtStart === 0 && (isBehind || dueIndex === null)) return false;
    this.#hasAppliedOwnJoin = log.configurations.some(
      ({ index, configuration }) => index <= reached && findNode(configuration, id)?.storeId === log.storeId,
    );
    return this.#hasAppliedOwnJoin;
  }

  /** The highest index applied by this incarnation or an earlier one. */
  get #reached(): LogIndex {
    return Math.max(this.#parts.applier.applied, this.#commitAtStart);
  }

  /** Records the commit index and whether this node has caught up. Call it in every loop turn, after entries were applied. */
  poll(now: number): void {
    const { log, tail, raft, applier } = this.#parts;
    const { view } = this.#parts.durable;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    this.#isEmpty &&= log.firstIndex === 1 && tail.commandIndexAfter(this.#reached) === 0;
    this.#history.record(view.commitIndex, now, maxElectionTimeoutMs);
    const dueIndex = this.dueIndex ?? Number.POSITIVE_INFINITY;
    if (this.hasData && dueIndex <= applier.applied && raft.snapshotFrom === null) this.#caughtUpAt = now;
  }

  /** Records the leader's commit progress from an AppendEntries that the Raft instance has already handled. */
  recordAppend({ from, term, pastCommit, leaderCommit }: AppendEntries, now: number): void {
    const { raft } = this.#parts;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    if (from !== raft.leader || term !== raft.term) return;
    if (term !== this.#heard.term || now - this.#heard.at > maxElectionTimeoutMs) this.#announcedDue = null;
    this.#heard = { term, at: now };
    // Keep the maximum, because a heartbeat can overtake an earlier message with entries. A hand-written message has no
    // `pastCommit`.
    this.#announcedDue = Math.max(this.#announcedDue ?? 0, pastCommit ?? leaderCommit);
  }
}
