import type { LogIndex, NodeId, Term } from "../raft/types.ts";
import { BLOCK_ENTRIES, blockStart } from "./content-hash.ts";
import type { Evidence, GapKind } from "./evidence.ts";
import type { Rule, Where } from "./findings.ts";
import type { LogRange, RecordedLog } from "./recorded-log.ts";
import type { ProgressRecord, RecordedConfiguration, RecordedState } from "./records.ts";
import { TermRuns } from "./term-runs.ts";

/** The node whose recording is checked, as of the present record. */
export class RecordedNode {
  readonly id: NodeId;
  readonly store: string;
  readonly evidence: Evidence;
  where: Where = 0;
  term: Term = 0;
  /** Whether the node is the leader of `term`. */
  leads = false;

  constructor(id: NodeId, store: string, evidence: Evidence) {
    this.id = id;
    this.store = store;
    this.evidence = evidence;
  }

  /**
   * Reports that the current record breaks `rule`. `what` describes what the node did, and `earlier` lists other records
   * that are part of the proof.
   */
  refuse(rule: Rule, what: string, ...earlier: Where[]): void {
    this.evidence.findings.add(rule, `${this.id} ${what}`, ...earlier, this.where);
  }

  gap(kind: GapKind, what: string, record = this.where): void {
    this.evidence.gap(kind, `${this.id} ${what}`, record);
  }
}

/**
 * Replays one node's log from its recording, and checks each record against the earlier ones. Rules across nodes are in
 * recorded-log.ts.
 */
export class ReplicaLog {
  readonly #node: RecordedNode;
  /**
   * The ids of the clusters that the node belonged to. There can be several, because a competing bootstrap may replace a log
   * in which nothing is committed.
   */
  readonly clusters = new Set<string>();
  runs = new TermRuns([], 0);
  /** How far the log is durable, acknowledged, committed and applied. */
  readonly #reached = { durable: 0, acknowledged: 0, commit: 0, applied: 0 };
  #configurations: RecordedConfiguration[] = [];
  readonly #unknown: LogRange[] = [];
  /** Entries that were ever durable, by cluster and term. */
  readonly #held = new Map<string, Map<Term, LogRange>>();

  constructor(node: RecordedNode) {
    this.#node = node;
  }

  get indexes(): Pick<RecordedState, "last" | "durable" | "commit" | "applied"> {
    const { durable, commit, applied } = this.#reached;
    return { last: this.runs.last, durable, commit, applied };
  }

  conclude(reachesTerm: Term): void {
    const { store, evidence } = this.#node;
    for (const [clusterId, held] of this.#held) {
      evidence.clusters.of(clusterId).log.holdings.push({ store, held, unknown: this.#unknown, reachesTerm });
    }
  }

  get #clusterId(): string | null {
    return this.#configurations.at(-1)?.clusterId ?? null;
  }

  /** The combined log of the node's cluster, or null while the node's own log is empty. */
  get #log(): RecordedLog | null {
    const clusterId = this.#clusterId;
    return clusterId === null ? null : this.#node.evidence.clusters.of(clusterId).log;
  }

  #configured(configuration: RecordedConfiguration): void {
    this.#configurations.push(configuration);
    this.clusters.add(configuration.clusterId);
    this.#node.evidence.clusters.configured(configuration);
  }

  // ---- checks after a node start or a gap in the recording ----

  /**
   * Checks that durable or acknowledged entries still exist. During a gap in the recording a later leader may have replaced
   * them, but they must not disappear without a replacement.
   */
  survives(state: RecordedState, before: Where): void {
    const due = Math.max(this.#reached.durable, this.#reached.acknowledged);
    const at = this.#firstLost(state, due);
    if (at === null) return;
    const term = this.runs.termAt(at) ?? 0;
    const what = `came back without entry ${at} of term ${term}`;
    const isReplaced = at <= state.last && term < state.term;
    if (at <= this.#reached.commit) {
      this.#node.refuse("committed-never-changes", `${what}, which it had reported as committed`, before);
    } else if (!isReplaced) {
      this.#node.refuse("durable-survives-restart", `${what}, which was durable`, before);
    }
    const { id: node, where } = this.#node;
    // The removal itself was not recorded, so assume the earliest term in which it can have happened. A leader that replaced
    // the entry had a higher term than the entry, and at least this node's last recorded term.
    const inTerm = isReplaced ? Math.max(this.#node.term, term + 1) : term;
    this.#log?.removals.push({ node, inTerm, stretches: this.runs.stretches(at, due), where });
  }

  #firstLost({ runs, last, configuration }: RecordedState, due: LogIndex): LogIndex | null {
    if (due === 0) return null;
    const clusterId = this.#clusterId;
    if (clusterId !== null && clusterId !== configuration?.clusterId) return 1;
    return firstDifference(this.runs, new TermRuns(runs, last), due);
  }

  /** Replaces the replayed log state with the state in a file's header. */
  adopt(state: RecordedState): void {
    const { where } = this.#node;
    const runs = new TermRuns(state.runs, state.last);
    if (runs.first > this.#reached.durable + 1) {
      this.#unknown.push({ first: this.#reached.durable + 1, last: runs.first - 1 });
    }
    this.runs = runs;
    this.#configurations = [];
    if (state.configuration !== null) this.#configured(state.configuration);
    let previous: Term | undefined = runs.first === 1 ? 0 : undefined;
    for (const [first, term] of state.runs) {
      this.#log?.begins(term, first, previous, where);
      previous = term;
    }
    if (state.hash !== null && state.last > 0) {
      this.#log?.hashes(runs.lastTerm, state.last, state.hash, where);
    }
    Object.assign(this.#reached, { durable: 0, acknowledged: 0, commit: 0, applied: 0 });
    if (state.durable > 0) this.#setDurable(state.durable);
    if (state.commit > 0) this.#setCommit(state.commit, false);
    if (state.applied > 0) this.#setApplied(state.applied);
  }

  // ---- replay of individual records ----

  truncate(from: LogIndex, last: LogIndex): void {
    const { id: node, term, leads, where } = this.#node;
    const what = `removed entries ${from} to ${last}`;
    if (last !== this.runs.last || from > last) {
      this.#node.refuse("recording-is-consistent", `${what}, but its log ends at ${this.runs.last}`);
      return;
    }
    if (leads) this.#node.refuse("leader-append-only", `${what} while it was leader in term ${term}`);
    if (from <= this.#reached.commit) {
      this.#node.refuse(
        "committed-never-changes",
        `${what} after reporting entry ${this.#reached.commit} as committed`,
      );
    }
    this.#log?.removals.push({ node, inTerm: term, stretches: this.runs.stretches(from, last), where });
    this.runs.truncate(from);
    for (const name of ["durable", "acknowledged", "commit", "applied"] as const) {
      this.#reached[name] = Math.min(this.#reached[name], from - 1);
    }
    this.#forgetConfigurations(from);
  }

  /**
   * Drops the configurations from index `from` on. That may drop the only known one, because a file header records just the
   * newest configuration. If entries remain, a copy at index 1 then stands in for the unknown older configuration, so that
   * the log keeps its cluster id.
   */
  #forgetConfigurations(from: LogIndex): void {
    const newest = this.#configurations.at(-1);
    this.#configurations = this.#configurations.filter(({ index }) => index < from);
    if (this.#configurations.length > 0 || newest === undefined || from === 1) return;
    this.#configurations = [{ ...newest, index: 1 }];
  }

  progress(progress: ProgressRecord): void {
    if (progress.first !== undefined) this.#append(progress);
    const { durable, acknowledged, commit, applied, readIndex } = progress;
    if (durable !== undefined) this.#setDurable(durable);
    if (acknowledged !== undefined) this.#setAcknowledged(acknowledged);
    if (commit !== undefined) this.#setCommit(commit, this.#node.leads);
    if (applied !== undefined) this.#setApplied(applied);
    if (readIndex !== undefined && readIndex > this.#reached.applied) {
      const problem = `served a read at index ${readIndex}, but had only applied up to ${this.#reached.applied}`;
      this.#node.refuse("read-follows-applied", problem);
    }
  }

  #append(progress: ProgressRecord): void {
    const { first = 0, last = 0, runs = [], configurations = [] } = progress;
    const lastRun = runs.at(-1);
    const what = `appended entries ${first} to ${last}`;
    if (first !== this.runs.last + 1 || lastRun === undefined || lastRun[0] > last) {
      this.#node.refuse("recording-is-consistent", `${what} to a log that ends at ${this.runs.last}`);
      return;
    }
    if (runs[0]![1] < this.runs.lastTerm || lastRun[1] > this.#node.term) {
      const terms = `terms ${runs[0]![1]} to ${lastRun[1]}`;
      const problem = `${what} of ${terms} after an entry of term ${this.runs.lastTerm}, while in term ${this.#node.term}`;
      this.#node.refuse("recording-is-consistent", problem);
      return;
    }
    for (const configuration of configurations) this.#configured(configuration);
    for (const [at, [start, term]] of runs.entries()) {
      const before = this.runs.last === 0 ? 0 : this.runs.termAt(this.runs.last);
      if (term !== before) this.#log?.begins(term, start, before, this.#node.where);
      this.runs.append(term, (runs[at + 1]?.[0] ?? last + 1) - 1);
    }
    this.#compareHashes(progress);
  }

  #compareHashes({ first = 0, last = 0, blocks = [], hash = null }: ProgressRecord): void {
    const log = this.#log;
    if (log === null) return;
    const { where } = this.#node;
    const firstEnd = blockStart(first) + BLOCK_ENTRIES - 1;
    for (const [at, text] of blocks.entries()) {
      const index = firstEnd + at * BLOCK_ENTRIES;
      const term = this.runs.termAt(index);
      if (text !== null && term !== undefined) log.hashes(term, index, text, where);
    }
    if (hash !== null) log.hashes(this.runs.lastTerm, last, hash, where);
  }

  #setDurable(durable: LogIndex): void {
    if (durable > this.runs.last) {
      const problem = `reported entry ${durable} as durable, but its log ends at ${this.runs.last}`;
      this.#node.refuse("within-the-log", problem);
      return;
    }
    const clusterId = this.#clusterId;
    if (clusterId !== null) this.#hold(clusterId, this.#reached.durable + 1, durable);
    this.#reached.durable = durable;
  }

  #hold(clusterId: string, from: LogIndex, to: LogIndex): void {
    const held = this.#held.getOrInsertComputed(clusterId, () => new Map<Term, LogRange>());
    for (const { term, first, last } of this.runs.stretches(from, to)) {
      const known = held.get(term) ?? { first, last };
      held.set(term, { first: Math.min(known.first, first), last: Math.max(known.last, last) });
    }
  }

  #setAcknowledged(acknowledged: LogIndex): void {
    if (acknowledged > this.#reached.durable) {
      const problem = `acknowledged entry ${acknowledged}, but its log is only durable up to ${this.#reached.durable}`;
      this.#node.refuse("acknowledgement-is-durable", problem);
    }
    this.#reached.acknowledged = acknowledged;
  }

  #setCommit(commit: LogIndex, asLeader: boolean): void {
    const { id: node, term, where } = this.#node;
    if (commit > this.runs.last) {
      const problem = `reported entry ${commit} as committed, but its log ends at ${this.runs.last}`;
      this.#node.refuse("within-the-log", problem);
      return;
    }
    if (commit <= this.#reached.commit) {
      this.#node.refuse("monotonic-commit", `went from commit index ${this.#reached.commit} to ${commit}`);
      return;
    }
    const entryTerm = this.runs.termAt(commit);
    if (asLeader && entryTerm !== undefined && entryTerm !== term) {
      const problem = `was leader in term ${term}, but committed up to entry ${commit} of term ${entryTerm}`;
      this.#node.refuse("own-term-commit", problem);
    }
    const voters = this.#configurations.at(-1)?.voters ?? [];
    this.#log?.commits({
      from: this.#reached.commit + 1,
      index: commit,
      runs: this.runs,
      term,
      voters,
      since: this.#configurations.findLast(({ index }) => index <= this.#reached.commit + 1)?.index ?? 0,
      node,
      where,
    });
    this.#reached.commit = commit;
  }

  #setApplied(applied: LogIndex): void {
    if (applied <= this.#reached.applied) {
      this.#node.refuse(
        "monotonic-applied",
        `went from applied index ${this.#reached.applied} to ${applied}`,
      );
    }
    if (applied > this.#reached.commit) {
      const problem = `applied entry ${applied}, but its commit index is ${this.#reached.commit}`;
      this.#node.refuse("applied-follows-commit", problem);
    }
    this.#reached.applied = applied;
  }
}

/**
 * Returns the index of the first entry that is in the log `before` but not in the log `after`, or null. Compares only up to
 * `last`, and only entries whose terms are known in both logs.
 */
function firstDifference(before: TermRuns, after: TermRuns, last: LogIndex): LogIndex | null {
  for (const stretch of before.stretches(after.first, last)) {
    let next = stretch.first;
    for (const other of after.stretches(stretch.first, stretch.last)) {
      if (other.term !== stretch.term) return other.first;
      next = other.last + 1;
    }
    if (next <= stretch.last) return next;
  }
  return null;
}
