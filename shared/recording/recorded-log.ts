import type { LogIndex, NodeId, Term } from "../raft/types.ts";
import type { Findings, Where } from "./findings.ts";
import type { RecordedVoter } from "./records.ts";
import { nameOf, quorumOf } from "./records.ts";
import type { Stretch, TermRuns } from "./term-runs.ts";

/** A node's new commit index. */
interface CommitClaim {
  /** The first newly committed entry on that node. */
  readonly from: LogIndex;
  readonly index: LogIndex;
  readonly runs: TermRuns;
  /** The node's current term. The entries were committed in this term or in an earlier term. */
  readonly term: Term;
  /** The voters of the node's newest configuration. */
  readonly voters: readonly RecordedVoter[];
  /** The index of the configuration that is in force at `from`, or 0 if unknown. */
  readonly since: LogIndex;
  readonly node: NodeId;
  readonly where: Where;
}

/** A range of committed entries of one term. */
interface Committed extends Stretch, Pick<CommitClaim, "voters" | "since" | "node" | "where"> {
  /** The term that `node` was in when it learned of the commit. */
  readonly knownIn: Term;
}

/** `node` removed these entries from its log. */
interface Removal {
  readonly node: NodeId;
  /** The earliest term in which the node may have removed the entries. */
  readonly inTerm: Term;
  readonly stretches: readonly Stretch[];
  readonly where: Where;
}

/** A range of the log, both ends included. */
export interface LogRange {
  readonly first: LogIndex;
  readonly last: LogIndex;
}

/** Everything that one node ever had on its disk, as far as its recording shows. */
interface Holdings {
  readonly store: string;
  /** The range of entries for each term. One range is enough, because a term's entries are contiguous in every log. */
  readonly held: ReadonlyMap<Term, LogRange>;
  /** Entries that the recording does not cover. */
  readonly unknown: readonly LogRange[];
  /**
   * The recording has all of the node's acknowledgements for terms below this value. So if an entry was committed in such a
   * term, and is in neither `held` nor `unknown`, the node did not hold it at its commit.
   */
  readonly reachesTerm: Term;
}

/** The log of a node at the moment it became leader. */
export interface LeaderLog {
  readonly term: Term;
  readonly node: NodeId;
  readonly runs: TermRuns;
  readonly where: Where;
}

/**
 * The log of one cluster, from all recordings together: its entries, what is committed, and which nodes had it on disk.
 * An entry is identified by index and term. The order of events is concluded from terms alone, never from clocks.
 */
export class RecordedLog {
  readonly #findings: Findings;
  readonly #hashes = new Map<Term, HashTable>();
  /** For each term, the index of its first entry, and the term of the preceding entry (undefined if unknown). */
  readonly #beginnings = new Map<Term, { first: LogIndex; before: Term | undefined; where: Where }>();
  /** The committed ranges, in log order and without overlaps. */
  readonly #committed: Committed[] = [];
  /** For each term, the highest commit index that a node had in it. */
  readonly #commits = new Map<Term, CommitClaim>();
  /** Each set of voters that any log had, with the highest index at which it appeared. */
  readonly #electorates = new Map<string, { index: LogIndex; readonly voters: readonly RecordedVoter[] }>();
  readonly removals: Removal[] = [];
  readonly holdings: Holdings[] = [];

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  /** The last committed entry; 0 when there is none. */
  get committed(): LogIndex {
    return this.#committed.at(-1)?.last ?? 0;
  }

  /** A record that proves the commit of the last committed entry. */
  get lastClaim(): Where | null {
    return this.#committed.at(-1)?.where ?? null;
  }

  /** Records that the entries of `term` begin at index `first`. `before` is the previous entry's term, or undefined if unknown. */
  begins(term: Term, first: LogIndex, before: Term | undefined, where: Where): void {
    const known = this.#beginnings.getOrInsertComputed(term, () => ({ first, before, where }));
    if (known.first !== first) {
      const message = `the entries of term ${term} begin at ${first} in one log and at ${known.first} in another`;
      this.#findings.add("log-matching", message, known.where, where);
    } else if (known.before === undefined) {
      this.#beginnings.set(term, { first, before, where });
    } else if (before !== undefined && known.before !== before) {
      const message = `entry ${first} of term ${term} follows an entry of term ${before} in one log and an entry of term ${known.before} in another`;
      this.#findings.add("log-matching", message, known.where, where);
    }
  }

  /** Records the content hash at `index`, and reports a finding if another log has a different hash for that index and term. */
  hashes(term: Term, index: LogIndex, hash: string, where: Where): void {
    const table = this.#hashes.getOrInsertComputed(term, () => new HashTable());
    const other = table.note(index, Number.parseInt(hash, 16), where);
    if (other === null) return;
    const message = `two logs both contain entry ${index} of term ${term}, but differ at or shortly before it`;
    this.#findings.add("log-matching", message, other, where);
  }

  configured(index: LogIndex, voters: readonly RecordedVoter[]): void {
    const known = this.#electorates.getOrInsertComputed(JSON.stringify(voters), () => ({ index, voters }));
    known.index = Math.max(known.index, index);
  }

  commits(claim: CommitClaim): void {
    if (this.#commits.getOrInsertComputed(claim.term, () => claim).index < claim.index) {
      this.#commits.set(claim.term, claim);
    }
    for (const stretch of claim.runs.stretches(claim.from, claim.index)) this.#commit(stretch, claim);
  }

  #commit({ term, first, last }: Stretch, { term: knownIn, voters, since, node, where }: CommitClaim): void {
    let next = first;
    let at = this.#firstAtOrAfter(first);
    while (next <= last) {
      const other = this.#committed[at];
      if (other === undefined || other.first > next) {
        const end = Math.min(last, (other?.first ?? Number.POSITIVE_INFINITY) - 1);
        at = this.#insert(at, { term, first: next, last: end, knownIn, voters, since, node, where });
        next = end + 1;
        continue;
      }
      if (other.term !== term) {
        const message = `entry ${next} was committed with term ${other.term} on ${other.node} and with term ${term} on ${node}`;
        this.#findings.add("state-machine-safety", message, other.where, where);
        return;
      }
      next = other.last + 1;
      at++;
    }
  }

  /** Inserts `part`, or merges it with the previous range if it continues that range. Returns the position after `part`. */
  #insert(at: number, part: Committed): number {
    const before = this.#committed[at - 1];
    const continues =
      before !== undefined &&
      before.last === part.first - 1 &&
      before.term === part.term &&
      before.knownIn === part.knownIn &&
      before.node === part.node &&
      before.since === part.since &&
      before.voters === part.voters;
    // The merged range cites the later record, which proves the commit of the earlier entries too.
    if (continues) this.#committed[at - 1] = { ...part, first: before.first };
    else this.#committed.splice(at, 0, part);
    return continues ? at : at + 1;
  }

  /** Returns the position in `#committed` of the first range that ends at or after `index`. */
  #firstAtOrAfter(index: LogIndex): number {
    let low = 0;
    let high = this.#committed.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#committed[middle]!.last < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Applies the rules that need all recordings. */
  conclude(leaders: readonly LeaderLog[]): void {
    for (const removal of this.removals) this.#checkRemoval(removal);
    this.#checkLeaders(leaders);
    for (const part of this.#committed) this.#checkMajority(part);
  }

  #checkRemoval({ node, inTerm, stretches, where }: Removal): void {
    for (const { term, first, last } of stretches) {
      for (let at = this.#firstAtOrAfter(first); at < this.#committed.length; at++) {
        const part = this.#committed[at]!;
        if (part.first > last) break;
        if (part.term !== term) continue;
        const index = Math.max(first, part.first);
        // Removing the entry was legal if it happened in a later term and before the commit. A leader may overwrite an
        // uncommitted entry on this node, and a later leader may still commit another node's copy of it (Raft paper, Figure
        // 8).
        if (inTerm > term && !this.#isCommittedBy(inTerm, index)) continue;
        const message = `${node} lost entry ${index} of term ${term}, which ${part.node} reported as committed`;
        this.#findings.add("committed-never-changes", message, part.where, where);
        return;
      }
    }
  }

  #isCommittedBy(term: Term, index: LogIndex): boolean {
    return this.#commits.values().some((claim) => claim.term <= term && claim.index >= index);
  }

  /** Checks that each leader has all entries that were committed in earlier terms. */
  #checkLeaders(leaders: readonly LeaderLog[]): void {
    const commits = [...this.#commits.values()].sort((a, b) => a.term - b.term);
    let due: CommitClaim | null = null;
    let next = 0;
    for (const leader of leaders.toSorted((a, b) => a.term - b.term)) {
      for (; next < commits.length && commits[next]!.term < leader.term; next++) {
        if (commits[next]!.index > (due?.index ?? 0)) due = commits[next]!;
      }
      if (due !== null) this.#checkLeader(leader, due);
    }
  }

  /**
   * Checks that the leader has the committed entry `due`. One entry is enough, because by log matching all earlier entries
   * then match too.
   */
  #checkLeader({ term, node, runs, where }: LeaderLog, due: CommitClaim): void {
    if (due.index < runs.first) return;
    const committed = this.#committed[this.#firstAtOrAfter(due.index)];
    const own = runs.termAt(due.index);
    if (committed === undefined || committed.first > due.index || own === committed.term) return;
    const instead = own === undefined ? "no entry at that index" : `an entry of term ${own}`;
    const message = `${node} was leader in term ${term} without committed entry ${due.index} of term ${committed.term}: its log has ${instead}`;
    this.#findings.add("leader-completeness", message, due.where, where);
  }

  /**
   * Checks that committed entries were durable on a majority. Reports a finding only if enough recordings show that their
   * nodes cannot have had the entry when it was committed.
   */
  #checkMajority(part: Committed): void {
    const { voters, term, first, last } = part;
    // Accept a majority of the configuration that was in force at the entry, or of any later one. A leader computes its
    // quorum from its newest configuration, which may have been appended between the entry and its commit.
    const possible = [...this.#electorates.values()].filter(({ index }) => index >= part.since);
    const ends = this.holdings.flatMap(({ held }) => held.get(term)?.last ?? []);
    for (const index of [first, ...ends.map((end) => end + 1)]) {
      if (index < first || index > last) continue;
      const lacks = (voter: RecordedVoter) => this.#lacks(voter, index, part);
      const mayHold = (all: readonly RecordedVoter[]) =>
        all.length - all.filter(lacks).length >= quorumOf(all, index === 1);
      if (voters.length === 0 || mayHold(voters) || possible.some((one) => mayHold(one.voters))) continue;
      const names = voters.filter(lacks).map(nameOf).join(", ");
      const message = `${part.node} reported entry ${index} of term ${term} as committed, but it was never durable on ${names}`;
      this.#findings.add("committed-on-quorum", message, part.where);
      return;
    }
  }

  #lacks(voter: RecordedVoter, index: LogIndex, { term, knownIn }: Committed): boolean {
    if (voter === null) return true;
    const holdings = this.holdings.find(({ store }) => store === voter[1]);
    if (holdings === undefined) return false;
    const { held, unknown, reachesTerm } = holdings;
    if (isWithin(index, held.get(term)) || unknown.some((gap) => isWithin(index, gap))) return false;
    return reachesTerm > knownIn;
  }
}

function isWithin(index: LogIndex, range: LogRange | undefined): boolean {
  return range !== undefined && range.first <= index && index <= range.last;
}

/**
 * Hashes by index, each with the first record that contains it. The layout is compact, about 60 bytes per hash, because five
 * recordings of a busy day hold millions.
 */
class HashTable {
  readonly #slots = new Map<LogIndex, number>();
  readonly #hashes: number[] = [];
  readonly #places: Where[] = [];

  /**
   * Stores the hash for `index`. If an earlier record has a different hash for that index, returns that record's position.
   * Otherwise returns null.
   */
  note(index: LogIndex, hash: number, where: Where): Where | null {
    const known = this.#slots.get(index);
    if (known !== undefined) return this.#hashes[known] === hash ? null : this.#places[known]!;
    this.#slots.set(index, this.#hashes.length);
    this.#hashes.push(hash);
    this.#places.push(where);
    return null;
  }
}
