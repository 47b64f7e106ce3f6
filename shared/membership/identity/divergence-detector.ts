import { probeReadId } from "../../raft/quiescence.ts";
import type {
  AppendEntries,
  AppendEntriesResponse,
  LogIndex,
  Message,
  NodeId,
  ReadIndexResponse,
  RequestVote,
} from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import { areSame, EntryFingerprints, fingerprintOf } from "../../replica/log/entry-fingerprints.ts";
import type { LogTail } from "../../replica/log/log-tail.ts";
import type { Fingerprint, Fingerprinted, LogsDiffer, NodeMessage } from "../../replica/messages.ts";
import type { Outbox } from "../../replica/neighbors.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Turns } from "../../replica/turns.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { RollbackDetector } from "./rollback-detector.ts";

interface DivergenceParts {
  readonly id: NodeId;
  readonly log: LogStore;
  readonly outbox: Pick<Outbox, "post">;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly rollbackDetector: RollbackDetector;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/**
 * Detects two logs that hold different entries under one index and term. Raft's log matching rules that out only while no
 * storage is rolled back or wiped.
 *
 * Each message by which a member relies on another's log carries an entry's fingerprint: AppendEntries for the previous
 * entry, its response for the follower's newest entry, and a read index for the entry at that index. A message with a
 * mismatch never reaches Raft, so it commits nothing and confirms no read. One of the two members is then quarantined
 * (rollback-detector.ts):
 *
 * - the follower, if the leader's entry is committed, because a majority holds that entry;
 * - the leader, if it appended the entry since it took the lead, or lacks it. It has lost an entry of its own term.
 *
 * For an older entry of the leader the decision waits, because that entry may yet turn out to be committed.
 *
 * A diverged leader may have replicated its entry to another follower already, which must not be lost as well. So a
 * candidate gets no vote if its last entry contradicts a committed one, and the next leader replaces that entry.
 */
export class DivergenceDetector {
  readonly #parts: DivergenceParts;
  readonly #rollbackDetector: RollbackDetector;
  readonly #own: EntryFingerprints;
  /** A mismatch between two logs for which it is not yet decided which member to quarantine. */
  #undecided: { readonly peer: NodeId; readonly index: LogIndex } | null = null;

  constructor(parts: DivergenceParts) {
    this.#parts = parts;
    this.#rollbackDetector = parts.rollbackDetector;
    this.#own = new EntryFingerprints(parts);
  }

  /** Describes the undecided mismatch in one line. Null if there is none, or the other member is quarantined. */
  get problem(): string | null {
    if (this.#undecided === null || this.#rollbackDetector.isQuarantined(this.#undecided.peer)) return null;
    const { peer, index } = this.#undecided;
    return `the logs of nodes ${this.#parts.id} and ${peer} differ at entry ${index}: a member's storage was rolled back or wiped`;
  }

  /**
   * Returns the fingerprint of the entry at `index`. There is none until the cluster's first entry is committed, because
   * logs may differ legitimately before that.
   */
  fingerprintAt(index: LogIndex): Fingerprint | undefined {
    return this.#parts.raft.isBootstrapped ? this.#own.at(index) : undefined;
  }

  /**
   * Adds an entry's fingerprint to a Raft message other than AppendEntries. Call it after the loop turn's new entries are in
   * the in-memory log, because it reads the entry from there.
   */
  withFingerprint(message: Exclude<Message, AppendEntries>): NodeMessage {
    const fingerprint = this.fingerprintAt(this.#indexNamedBy(message));
    return fingerprint === undefined ? message : Object.assign({ fingerprint }, message);
  }

  /** Returns the index of the entry whose fingerprint the message carries, or 0 if it carries none. */
  #indexNamedBy(message: Message): LogIndex {
    const { raft, tail } = this.#parts;
    if (message.type === "ReadIndexResponse") return message.readIndex ?? 0;
    if (message.type === "RequestVote") return message.term < raft.term ? 0 : message.lastLogIndex;
    // Only an acknowledgement in the current term gets a fingerprint. A newer leader may have replaced the entries of an
    // older acknowledgement during this loop turn.
    if (message.type !== "AppendEntriesResponse" || !message.success || message.term !== raft.term) return 0;
    // Use this follower's last entry if it is of the leader's term, even beyond `matchIndex`. The leader created every entry
    // of its term, so a leader that lacks this entry has lost data.
    return raft.termAt(tail.lastIndex) === message.term ? tail.lastIndex : message.matchIndex;
  }

  /** Returns the message to pass to Raft, or null to drop it. */
  check(message: Message): Message | null {
    // A quarantined node drops the message, which may have been queued before the log mismatch was detected.
    if (this.#rollbackDetector.isQuarantined(this.#parts.id)) return null;
    if (!this.#parts.raft.isBootstrapped) return message;
    if (message.type === "AppendEntries") return this.#checkAppend(message);
    if (message.type === "AppendEntriesResponse") return this.#checkAcknowledgement(message);
    if (message.type === "RequestVote") return this.#checkCandidate(message);
    return message.type === "ReadIndexResponse" ? this.#checkReadIndex(message) : message;
  }

  #checkAppend(message: Fingerprinted<AppendEntries>): Message | null {
    const { raft, id } = this.#parts;
    const { from, term, logClusterId, leaderCommit, prevLogIndex, entries } = message;
    if (term < raft.term || logClusterId !== raft.configuration?.clusterId) return message;
    const index = this.#firstDifference(message);
    if (index === null) {
      const isMatched = raft.termAt(prevLogIndex) === message.prevLogTerm;
      if (isMatched) this.#recordAgreement(from, prevLogIndex + entries.length);
      return message;
    }
    if (index <= leaderCommit && this.#acceptsReplacement(index)) {
      this.#own.forget();
      return { ...message, differsAt: index };
    }
    if (index <= leaderCommit) this.#recordDivergence(from, index);
    else {
      this.#undecided = { peer: from, index };
      this.#parts.outbox.post({ type: "LogsDiffer", from: id, to: from, term, index });
    }
    return null;
  }

  /**
   * Whether this node may overwrite its mismatching entry with the leader's committed one, instead of quarantining itself.
   * It may if its entry is uncommitted and a peer is already quarantined, because the bad entry presumably came from that
   * peer.
   */
  #acceptsReplacement(index: LogIndex): boolean {
    return index > this.#parts.raft.commitIndex && this.#rollbackDetector.isAnyPeerQuarantined;
  }

  #checkCandidate(message: Fingerprinted<RequestVote>): Message | null {
    const { fingerprint } = message;
    if (fingerprint === undefined || fingerprint.index > this.#parts.raft.commitIndex) return message;
    if (!this.#hasAnother(fingerprint)) return message;
    // The candidate's log contradicts a committed entry, so drop its vote request. The cluster still needs a leader, so wake
    // this node, which can then campaign itself.
    this.#parts.turns.wake();
    return null;
  }

  /**
   * Returns the first index at which both logs have the same term but different entries, or null. Entries of different terms
   * are an ordinary conflict, which Raft resolves.
   */
  #firstDifference({ prevLogIndex, fingerprint, entries }: Fingerprinted<AppendEntries>): LogIndex | null {
    const { raft } = this.#parts;
    if (fingerprint?.index === prevLogIndex && this.#hasAnother(fingerprint)) return prevLogIndex;
    for (const entry of entries) {
      if (raft.termAt(entry.index) !== entry.term) break;
      if (!this.#holds(fingerprintOf(entry))) return entry.index;
    }
    return null;
  }

  #checkAcknowledgement(message: Fingerprinted<AppendEntriesResponse>): Message | null {
    const { raft } = this.#parts;
    const { from, term, fingerprint } = message;
    if (fingerprint === undefined || term !== raft.term || raft.role !== "Leader") return message;
    if (!this.#holds(fingerprint)) {
      this.#decide(from, fingerprint.index);
      return null;
    }
    this.#recordAgreement(from, fingerprint.index);
    return message;
  }

  /**
   * Checks that the leader and this node have the same entry at a read index. An index beyond this node's commit index
   * passes unchecked: the read must then wait for an AppendEntries, whose fingerprint is checked.
   */
  #checkReadIndex(message: Fingerprinted<ReadIndexResponse>): Message | null {
    const { raft, log } = this.#parts;
    const { from, readId, fingerprint } = message;
    if (fingerprint === undefined || fingerprint.index > raft.commitIndex) return message;
    if (!this.#holds(fingerprint)) {
      this.#recordDivergence(from, fingerprint.index);
      return null;
    }
    // If this node has compacted the entry, the fingerprints could not be compared in full. Turn the response into a
    // refusal, so that the read retries and gets a newer index.
    const isCompacted = fingerprint.index < log.start.index && readId !== probeReadId;
    return isCompacted ? { ...message, readIndex: null } : message;
  }

  /** Handles LogsDiffer: a follower's report of a mismatch, or the leader's decision about one. */
  take({ from, term, index, fingerprint }: LogsDiffer): void {
    const { raft } = this.#parts;
    if (fingerprint === undefined) {
      if (term === raft.term && raft.role === "Leader") this.#decide(from, index);
      return;
    }
    // Compare again, because the entry may have been replaced since the mismatch was reported.
    const differs = index <= raft.commitIndex ? !this.#holds(fingerprint) : this.#hasAnother(fingerprint);
    if (differs && !this.#acceptsReplacement(index)) this.#recordDivergence(from, index);
  }

  /** At the leader, handles a mismatch at `index` by the rules in the class comment. */
  #decide(follower: NodeId, index: LogIndex): void {
    const { id, outbox, raft } = this.#parts;
    if (index <= raft.commitIndex) {
      const fingerprint = this.#own.at(index);
      outbox.post({ type: "LogsDiffer", from: id, to: follower, term: raft.term, index, fingerprint });
    } else if (index > raft.leadsFrom) this.#rollbackDetector.recordLostEntry(follower, index);
    else this.#undecided = { peer: follower, index };
  }

  /** Quarantines this node, because its entry at `index` differs from the entry that `leader` has committed. */
  #recordDivergence(leader: NodeId, index: LogIndex): void {
    const { raft, reporter, id } = this.#parts;
    if (this.#rollbackDetector.isQuarantined(id)) return;
    if (index <= raft.commitIndex)
      reporter.report({ type: "committed-contradicted", leader, term: raft.term });
    this.#rollbackDetector.recordDivergence(leader, index);
  }

  /** Whether this log has a different entry with the fingerprint's index and term. */
  #hasAnother(theirs: Fingerprint): boolean {
    return this.#parts.raft.termAt(theirs.index) === theirs.term && !this.#holds(theirs);
  }

  #holds(theirs: Fingerprint): boolean {
    const own = this.#own.at(theirs.index);
    return own !== undefined && areSame(own, theirs);
  }

  /** Records that this log and that of `peer` are equal up to `index`. */
  #recordAgreement(peer: NodeId, index: LogIndex): void {
    const undecided = this.#undecided;
    if (undecided === null || index < undecided.index) return;
    const { raft } = this.#parts;
    // Clear the pending mismatch. On a leader, agreement with one follower says nothing about another. So a leader clears it
    // only if the same follower now agrees, or if the entry is committed.
    if (peer === undecided.peer || raft.role !== "Leader" || undecided.index <= raft.commitIndex)
      this.#undecided = null;
  }
}
