import type { NodeId, Term } from "../../shared/raft/types.ts";
import { nodeIdOf } from "../cluster/machine-names.ts";
import type { DiskContent } from "../cluster/observed-disk.ts";
import type { LogInvariants } from "./logs.ts";
import { hasMajority } from "./members.ts";
import type { Report } from "./violation.ts";

/** Checks the invariants of leaders and votes (Raft paper 5.2), using the nodes' events and messages. */
export class ElectionInvariants {
  readonly #report: Report;
  readonly #leaders = new Map<Term, string>();
  readonly #votes = new Map<string, NodeId>();
  readonly #terms = new Map<NodeId, Term>();
  readonly #logs: LogInvariants;
  /** The votes cast by nodes with a wiped or copied data directory, which must not count. Each has the form "candidate term". */
  readonly #void = new Set<string>();

  constructor(logs: LogInvariants, report: Report) {
    this.#logs = logs;
    this.#report = report;
  }

  started(id: NodeId, { term }: DiskContent): void {
    this.#terms.set(id, term);
  }

  reaches(id: NodeId, term: Term): void {
    const before = this.#terms.get(id) ?? 0;
    if (term < before) this.#report("monotonic-term", `${id} went back from term ${before} to ${term}`);
    this.#terms.set(id, term);
  }

  /**
   * Checks that `id` is the only leader of `term`, and was properly elected. Called when the node reports its leadership or
   * sends entries.
   */
  leads(id: NodeId, term: Term): void {
    if (!this.#leaders.has(term)) this.#checkVotes(id, term);
    const known = this.#leaders.getOrInsertComputed(term, () => id);
    if (known !== id) this.#report("election-safety", `${known} and ${id} both lead term ${term}`);
  }

  leaderOf(term: Term): NodeId | undefined {
    return this.#leaders.get(term);
  }

  /**
   * Checks a node that quiesces. The node must follow the leader of its term. All its entries must
   * be committed, because a quiesced node gets no heartbeats, and so would not learn of a later commit.
   */
  quiesces(id: NodeId, term: Term, leader: NodeId): void {
    const is = { term: this.#terms.get(id) ?? 0, leader: this.#leaders.get(term) };
    const { matched: last, commit } = this.#logs.of(id);
    if (term !== is.term) this.#report("silence", `${id} is quiet in term ${term}, and is in ${is.term}`);
    if (leader !== nodeIdOf(is.leader ?? "")) {
      this.#report("silence", `${id} is quiet in term ${term} under ${leader}, which ${is.leader} leads`);
    }
    if (commit < last) {
      this.#report("silence", `${id} is quiet with entries up to ${last} and a commit index of ${commit}`);
    }
  }

  /** Records a vote for `candidate` from a node with a wiped or copied data directory. No election may depend on such a vote. */
  recordUncountedVote(candidate: NodeId, term: Term): void {
    this.#void.add(`${candidate} ${term}`);
  }

  #checkVotes(id: NodeId, term: Term): void {
    const electorate = this.#logs.electorateAt(id);
    const hasVoted = (voter: NodeId) =>
      voter === id || this.#votes.get(`${this.#logs.of(voter).durable.storeId} ${term}`) === id;
    if (electorate.voters.includes(id) && hasMajority(electorate, hasVoted)) return;
    if (this.#void.has(`${id} ${term}`)) {
      const problem = `${id} leads term ${term} by the vote of a directory that had to be refused`;
      this.#report("refused-directory-stays-out", problem);
    } else if (this.#logs.of(id).written.log.at(-1)?.configuration !== undefined) {
      const { voters } = electorate;
      this.#report(
        "only-voters-count",
        `${id} leads term ${term} by ${voters.filter(hasVoted)} of the voters ${voters}`,
      );
    }
  }

  /**
   * Checks a vote that `id` sends: the vote must be the node's only vote in `term`, and must already be in `durable`, its
   * synced disk content.
   */
  votes(id: NodeId, candidate: NodeId, term: Term, durable: DiskContent): void {
    const key = `${durable.storeId} ${term}`;
    const known = this.#votes.get(key) ?? candidate;
    if (known !== candidate) {
      this.#report("one-vote-per-term", `${id} votes in term ${term} for ${candidate} and for ${known}`);
    }
    this.#votes.set(key, candidate);
    const isDurable =
      durable.term > term || (durable.term === term && durable.votedFor === nodeIdOf(candidate));
    if (!isDurable) {
      const problem = `${id} votes in term ${term} for ${candidate}; its disk says ${durable.votedFor} in term ${durable.term}`;
      this.#report("vote-is-durable", problem);
    }
  }
}
