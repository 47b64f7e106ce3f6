import type { Configuration, LogIndex, NodeId, Term } from "../../shared/raft/types.ts";
import type { DiskContent, StoredEntry } from "../cluster/observed-disk.ts";
import { firstDifference, isEqual, noContent } from "../cluster/observed-disk.ts";
import type { Electorate } from "./members.ts";
import { electorateOf, electorateOfSlots, hasMajority, majoritiesOverlap, roleIn } from "./members.ts";
import type { Report } from "./violation.ts";

/** The log of one node. It outlives the node's processes. */
interface ObservedLog {
  readonly id: NodeId;
  written: DiskContent;
  durable: DiskContent;
  /** The term in which the node claims to be leader. */
  leads: Term | null;
  /** The newest configuration that the node has appended as leader. It takes effect before it is written. */
  proposed: { readonly index: LogIndex; readonly configuration: Configuration } | null;
  commit: LogIndex;
  /** The node's written log equals the committed log up to this index. */
  matched: LogIndex;
  /** The index from which the node has truncated its log in memory, but not yet on disk. Infinity if no truncation is pending. */
  dropped: LogIndex;
}

interface KnownEntry {
  readonly checksum: number;
  readonly previousTerm: Term;
  /** The only node that has written the entry. Null once a second node has written it. */
  onlyAt: NodeId | null;
}

/**
 * Checks the safety properties of the replicated log (Raft paper, Figure 3) and their consequences, on the nodes' written
 * and durable logs. The checks are incremental: they examine each change instead of the whole logs.
 */
export class LogInvariants {
  readonly #report: Report;
  /** The electorate of a log that has no configuration. */
  readonly #initialMembers: Electorate;
  readonly #replicas = new Map<NodeId, ObservedLog>();
  /** Every entry that was ever written, by index and term, with the term of the entry before it. */
  readonly #known = new Map<string, KnownEntry>();
  /** The committed entries, in their order. */
  readonly committedLog: StoredEntry[] = [];
  /** The term in which each entry of `committedLog` was committed. */
  readonly #committedIn: Term[] = [];

  constructor(ids: readonly NodeId[], report: Report) {
    this.#report = report;
    this.#initialMembers = electorateOfSlots(ids);
    for (const id of ids) this.add(id);
  }

  /** Starts tracking the log of a new machine, whose disk is empty. */
  add(id: NodeId): void {
    const disk = { written: noContent, durable: noContent };
    const dropped = Number.POSITIVE_INFINITY;
    this.#replicas.set(id, { id, ...disk, leads: null, proposed: null, commit: 0, matched: 0, dropped });
  }

  /** The newest committed configuration. */
  get committedConfiguration(): Configuration | undefined {
    return this.committedLog.at(-1)?.configuration;
  }

  /**
   * Whether the node's disk has an entry of a successfully bootstrapped cluster. Entries of a bootstrap that never committed
   * do not count.
   */
  hasEntryOfCluster(id: NodeId): boolean {
    const { log, clusterId } = this.of(id).durable;
    if (log.length === 0) return false;
    return clusterId !== null || log[0]!.configuration?.clusterId === this.committedConfiguration?.clusterId;
  }

  /** The highest commit index of all nodes. */
  get committedIndex(): LogIndex {
    return this.committedLog.length;
  }

  committedTerm(index: LogIndex): Term | undefined {
    return this.committedLog[index - 1]?.term;
  }

  /**
   * Records that a node starts with `content` on its disk. The node knows that its applied entries are committed. If it has
   * stored a cluster id, it also knows that the first entry is committed.
   */
  started(id: NodeId, content: DiskContent): void {
    const replica = this.#replica(id);
    if (content.term < replica.durable.term) {
      this.#report("monotonic-term", `${id} lost term ${replica.durable.term}, it is ${content.term} again`);
    }
    this.leadsNoMore(id);
    replica.commit = Math.max(content.applied, content.committed ?? 0, content.clusterId === null ? 0 : 1);
    // Compare the disk with the last durable state, because entries that were written but not synced may legitimately be
    // lost.
    replica.written = replica.durable;
    replica.durable = content;
    this.written(id, content, firstDifference(replica.written.log, content.log));
  }

  /**
   * Forgets entries that only this node had written, and that a crash has lost. A leader that resumes its term may write
   * different entries with the same index and term, which would otherwise look like a violation of log matching. If a lost
   * entry did reach a peer, the peer's write records it again. Call this method before `started`, which overwrites the
   * record of the old log.
   */
  forgetLost(id: NodeId, content: DiskContent): void {
    const { log } = this.#replica(id).written;
    for (let index = firstDifference(log, content.log); index <= log.length; index++) {
      const key = `${index} ${log[index - 1]!.term}`;
      if (this.#known.get(key)?.onlyAt === id) this.#known.delete(key);
    }
  }

  /** `id` has removed the entries from `from` on, in memory. */
  truncated(id: NodeId, from: LogIndex): void {
    const replica = this.#replica(id);
    replica.dropped = Math.min(replica.dropped, from);
  }

  /** The log of `id` has changed from index `from` on. */
  written(id: NodeId, content: DiskContent, from: LogIndex): void {
    const replica = this.#replica(id);
    const before = replica.written;
    replica.written = content;
    replica.dropped = Number.POSITIVE_INFINITY;
    if (content.boot === 0 && content.log.length > 0) {
      // In a group of Durable Objects, each member writes the first entry by itself, without a leader. No commit event
      // follows, so count the entry as committed here. The log matching check still detects members that wrote different
      // entries.
      this.committedLog[0] ??= content.log[0]!;
      this.#committedIn[0] ??= content.term;
      replica.commit = 1;
    }
    if (from <= before.log.length) this.#checkRemoval(replica, before, from);
    for (let index = from; index <= content.log.length; index++) this.#checkEntry(replica, index);
    this.#match(replica, from);
    if ((content.committed ?? 0) > replica.matched) {
      const problem = `${id} stores ${content.committed} as committed, and holds the committed log up to ${replica.matched}`;
      this.#report("stored-commit-is-true", problem);
    }
    this.#checkElectable();
  }

  synced(id: NodeId, content: DiskContent): void {
    this.#replica(id).durable = content;
    this.#checkElectable();
  }

  leads(id: NodeId, term: Term): void {
    const replica = this.#replica(id);
    replica.leads = term;
    // Check leader completeness: the new leader must have every entry that was committed in an earlier term. Later terms are
    // exempt, because delayed votes may elect this node after a newer leader has committed more. Checking the written log is
    // enough: the node's vote for itself is durable, and so is every entry written before that vote.
    if ((this.#committedIn[replica.matched] ?? term) < term) {
      const problem = `${id} leads term ${term} without committed entry ${this.#describe(replica.matched + 1)}`;
      this.#report("leader-completeness", problem);
    }
  }

  leadsNoMore(id: NodeId): void {
    const replica = this.#replica(id);
    replica.leads = null;
    replica.proposed = null;
  }

  /**
   * Checks that the leader `id` may safely append a configuration change (Raft thesis 4.1, and its erratum on changes across
   * terms).
   */
  proposes(id: NodeId, index: LogIndex, configuration: Configuration): void {
    const replica = this.#replica(id);
    const { proposed, commit, leads } = replica;
    const [before, after] = [this.electorateAt(id), this.#electorateOf(configuration)];
    replica.proposed = { index, configuration };
    if (index === 1) return;
    const unsafe = (how: string) =>
      this.#report("one-change-at-a-time", `${id} changes the members at ${index} ${how}`);
    if (this.committedTerm(commit) !== leads) unsafe("before an entry of its term is committed");
    if (proposed !== null && proposed.index > commit)
      unsafe(`before the change at ${proposed.index} is committed`);
    if (!majoritiesOverlap(before, after)) unsafe(`from ${before.voters} to ${after.voters}`);
    for (const { id: gone } of this.committedLog[commit - 1]?.configuration?.removed ?? []) {
      if (roleIn(configuration, gone) === "removed") continue;
      this.#report("only-voters-count", `${id} takes the removal of ${gone} back at ${index}`);
    }
  }

  /**
   * Returns the voters and quorum size of the configuration in effect at node `id`. `knowsBootstrap` says whether the node
   * can know that the bootstrap entry is committed.
   */
  electorateAt(id: NodeId, knowsBootstrap = true): Electorate {
    const { proposed, written } = this.#replica(id);
    return this.#electorateOf((proposed ?? written.log.at(-1))?.configuration, knowsBootstrap);
  }

  #electorateOf(configuration: Configuration | undefined, knowsBootstrap = true): Electorate {
    if (configuration === undefined) return this.#initialMembers;
    const isBootstrapped = this.committedLog[0]?.configuration?.clusterId === configuration.clusterId;
    return electorateOf(configuration, isBootstrapped && knowsBootstrap);
  }

  committed(id: NodeId, index: LogIndex, previous: LogIndex): void {
    const replica = this.#replica(id);
    if (previous !== replica.commit || index <= previous) {
      this.#report("monotonic-commit", `${id} moves its commit index from ${replica.commit} to ${index}`);
    }
    replica.commit = index;
    this.commitUpTo(id, index, this.electorateAt(id), replica.leads);
  }

  /**
   * Records that an instance of `id` considers the log committed up to `index`. `leads` is its term if it is leader,
   * otherwise null.
   */
  commitUpTo(id: NodeId, index: LogIndex, electorate: Electorate, leads: Term | null): void {
    while (this.committedLog.length < index) {
      const next = this.committedLog.length + 1;
      const entry = this.#onQuorum(next, electorate);
      if (entry === undefined) {
        this.#report("committed-on-quorum", `${id} calls entry ${next} committed: ${this.#holdersOf(next)}`);
        return;
      }
      this.committedLog.push(entry);
      this.#committedIn.push(leads ?? entry.term);
    }
    for (const each of this.#replicas.values()) this.#match(each, each.matched + 1);
    this.#checkElectable();
  }

  /** `id` acknowledges the leader's log of `term` up to `matchIndex`. */
  acknowledges(id: NodeId, leaderId: NodeId, term: Term, matchIndex: LogIndex): void {
    const { durable } = this.#replica(id);
    // Skip the check if the node's disk already has a later term, whose leader may have replaced the acknowledged entries.
    // Those entries did become durable: they were written before the later term, and writes become durable in order.
    if (durable.term > term) return;
    const held = durable.term === term ? durable.log.length : 0;
    if (matchIndex > held) {
      const problem = `${id} acknowledges entry ${matchIndex} in term ${term}; its disk has ${durable.log.length} entries and term ${durable.term}`;
      this.#report("acknowledgement-is-durable", problem);
      return;
    }
    const leader = this.#replica(leaderId);
    if (leader.leads !== term || matchIndex > leader.written.log.length) return;
    if (matchIndex === 0 || isEqual(durable.log[matchIndex - 1], leader.written.log[matchIndex - 1])) return;
    const problem = `${id} acknowledges entry ${matchIndex} and holds another than leader ${leaderId} of term ${term}`;
    this.#report("acknowledgement-is-durable", problem);
  }

  of(id: NodeId): Readonly<ObservedLog> {
    return this.#replica(id);
  }

  #replica(id: NodeId): ObservedLog {
    const replica = this.#replicas.get(id);
    if (replica === undefined) throw new Error(`no node ${id}`);
    return replica;
  }

  #checkRemoval(replica: ObservedLog, before: DiskContent, from: LogIndex): void {
    const { id, leads } = replica;
    if (leads !== null) {
      this.#report("leader-append-only", `${id} leads term ${leads} and replaces its log from ${from} on`);
    }
    const last = Math.min(before.log.length, this.committedLog.length);
    for (let index = from; index <= last; index++) {
      if (!isEqual(before.log[index - 1], this.committedLog[index - 1])) continue;
      if (isEqual(replica.written.log[index - 1], this.committedLog[index - 1])) continue;
      // A node may drop a committed entry if the node has not yet reached the term in which the entry was committed. Such a
      // node was not part of the committing majority, and a stale leader that lacks the entry may still overwrite its log.
      if (replica.written.term < this.#committedIn[index - 1]!) continue;
      this.#report("committed-never-changes", `${id} drops committed entry ${this.#describe(index)}`);
      return;
    }
  }

  /** Log matching: an entry with the same index and term is the same in all logs, and so are all entries before it. */
  #checkEntry({ id, written }: ObservedLog, index: LogIndex): void {
    const entry = written.log[index - 1] as StoredEntry;
    const previous = written.log[index - 2];
    const previousTerm = previous?.term ?? 0;
    if (previous !== undefined && previous.time > entry.time) {
      this.#report("monotonic-time", `${id}: entry ${index} is older than the one before it`);
    }
    const { checksum } = entry;
    const known = this.#known.getOrInsertComputed(`${index} ${entry.term}`, () => ({
      checksum,
      previousTerm,
      onlyAt: id,
    }));
    if (known.onlyAt !== id) known.onlyAt = null;
    if (known.checksum !== entry.checksum) {
      this.#report("log-matching", `${id} holds another entry ${index} of term ${entry.term} than others`);
    } else if (known.previousTerm !== previousTerm) {
      const problem = `${id} holds entry ${index} of term ${entry.term} after one of term ${previousTerm}, others after one of ${known.previousTerm}`;
      this.#report("log-matching", problem);
    }
  }

  /** Updates `matched`. Entries before `from` have not changed. */
  #match(replica: ObservedLog, from: LogIndex): void {
    replica.matched = Math.min(replica.matched, from - 1);
    const { log } = replica.written;
    const last = Math.min(log.length, this.committedLog.length);
    while (replica.matched < last && isEqual(log[replica.matched], this.committedLog[replica.matched])) {
      replica.matched++;
    }
    this.#checkCommitted(replica);
  }

  /** Checks that the entries that a node considers committed match the committed log. */
  #checkCommitted({ id, written, commit, matched, dropped }: ObservedLog): void {
    const due = Math.min(commit, written.log.length, this.committedLog.length, dropped - 1);
    if (matched >= due) return;
    const problem = `${id} calls its entry ${matched + 1} of term ${written.log[matched]?.term} committed, which is ${this.#describe(matched + 1)}`;
    this.#report("committed-never-changes", problem);
  }

  /**
   * Checks leader completeness without waiting for an election: a node that lacks a committed entry must be unable to win a
   * majority. Votes depend on the durable logs (Raft paper 5.4.1 and 5.4.3).
   */
  #checkElectable(): void {
    for (const candidate of this.#replicas.values()) {
      if (candidate.matched >= this.committedLog.length || candidate.written.boot === 0) continue;
      const electorate = this.#electorateOf(candidate.written.log.at(-1)?.configuration);
      const wouldVote = (id: NodeId) => {
        const { durable } = this.#replica(id);
        return durable.boot > 0 && isUpToDate(candidate.written.log, durable.log);
      };
      if (!electorate.voters.includes(candidate.id) || !hasMajority(electorate, wouldVote)) continue;
      const problem = `${candidate.id} could be elected among ${electorate.voters} without committed entry ${this.#describe(candidate.matched + 1)}`;
      this.#report("leader-completeness", problem);
      return;
    }
  }

  #onQuorum(index: LogIndex, { voters, quorum }: Electorate): StoredEntry | undefined {
    const held = voters.map((id) => this.#replica(id).durable.log[index - 1]);
    return held.find((entry) => held.filter((other) => isEqual(entry, other)).length >= quorum);
  }

  #holdersOf(index: LogIndex): string {
    const held = [...this.#replicas.values()].map(({ id, durable }) => {
      const entry = durable.log[index - 1];
      return `${id} ${entry === undefined ? "has none" : `has one of term ${entry.term}`}`;
    });
    return `durably ${held.join(", ")}`;
  }

  #describe(index: LogIndex): string {
    return `${index} of term ${this.committedLog[index - 1]?.term}`;
  }
}

/** Whether a node with `log` would get the vote of a node with the log `other` (paper 5.4.1). */
export function isUpToDate(log: readonly StoredEntry[], other: readonly StoredEntry[]): boolean {
  const term = log.at(-1)?.term ?? 0;
  const otherTerm = other.at(-1)?.term ?? 0;
  return term > otherTerm || (term === otherTerm && log.length >= other.length);
}
