import type { NodeId, Term } from "../raft/types.ts";
import type { Findings, Where } from "./findings.ts";
import type { LeaderLog } from "./recorded-log.ts";
import type { RecordedVoter } from "./records.ts";
import { nameOf, quorumOf } from "./records.ts";

interface Leadership extends LeaderLog {
  readonly store: string;
  /**
   * The voters in the election. Empty if the election was not recorded, because the node was already leader when the file
   * began.
   */
  readonly voters: readonly RecordedVoter[];
}

interface Following {
  readonly term: Term;
  readonly leader: NodeId;
  readonly node: NodeId;
  readonly where: Where;
}

/** The votes in one recording. */
export interface RecordedElectorate {
  readonly store: string;
  /** Whether the recording has every vote that its node cast in `term`. */
  knows(term: Term): boolean;
}

/** Collects the votes across all clusters, and checks that each data directory votes for at most one candidate per term. */
export class RecordedVotes {
  readonly #findings: Findings;
  readonly #votes = new Map<string, Map<Term, { readonly to: NodeId; readonly where: Where }>>();

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  cast(node: NodeId, store: string, term: Term, to: NodeId, where: Where): void {
    const votes = this.#votes.getOrInsertComputed(store, () => new Map());
    const known = votes.getOrInsertComputed(term, () => ({ to, where }));
    if (known.to === to) return;
    const message = `${node} voted for both ${known.to} and ${to} in term ${term}`;
    this.#findings.add("one-vote-per-term", message, known.where, where);
  }

  of(store: string, term: Term): NodeId | null {
    return this.#votes.get(store)?.get(term)?.to ?? null;
  }
}

export class RecordedElections {
  readonly #findings: Findings;
  /** The first leader of each term. */
  readonly leaders = new Map<Term, Leadership>();
  /** All leaderships, including a second leader of a term. */
  readonly all: Leadership[] = [];
  readonly followings: Following[] = [];

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  /**
   * Records a leadership, and reports a second one in the same term. `isElected` is false if a file header merely says that
   * the node is still leader. That may repeat an election that is already recorded, and is not a violation.
   */
  leads(leadership: Leadership, isElected: boolean): void {
    const { term, node, store, where } = leadership;
    this.all.push(leadership);
    const known = this.leaders.getOrInsertComputed(term, () => leadership);
    if (known === leadership || (known.store === store && !isElected)) return;
    const problem =
      known.store === store
        ? `${node} became leader twice in`
        : `${known.node} and ${node} were both leader in`;
    this.#findings.add("election-safety", `${problem} term ${term}`, known.where, where);
  }

  conclude(votes: RecordedVotes, electorates: readonly RecordedElectorate[]): void {
    this.#checkFollowers();
    for (const leadership of this.leaders.values()) this.#checkMajority(leadership, votes, electorates);
  }

  /** Checks that all followers of a term agree on its leader. This works even if the leader's own recording is missing. */
  #checkFollowers(): void {
    const heard = new Map<Term, Following>();
    for (const following of this.followings) {
      const { term, leader, node, where } = following;
      const leading = this.leaders.get(term);
      const known = heard.getOrInsertComputed(term, () => following);
      if (leading !== undefined && leading.node !== leader) {
        const message = `${leading.node} was leader in term ${term}, but ${node} followed ${leader}`;
        this.#findings.add("election-safety", message, leading.where, where);
      } else if (known.leader !== leader) {
        const message = `in term ${term}, ${known.node} followed ${known.leader} but ${node} followed ${leader}`;
        this.#findings.add("election-safety", message, known.where, where);
      }
    }
  }

  /**
   * Checks that a majority can have elected the leader. Recordings may be incomplete, so each voter is assumed to have voted
   * for it, unless the voter's recording covers the whole term and has no such vote. An unclaimed voter slot never votes.
   */
  #checkMajority(
    leadership: Leadership,
    votes: RecordedVotes,
    electorates: readonly RecordedElectorate[],
  ): void {
    const { term, node, voters, where } = leadership;
    const lacking = voters.filter((voter) => {
      if (voter === null) return true;
      const electorate = electorates.find(({ store }) => store === voter[1]);
      return electorate?.knows(term) === true && votes.of(voter[1], term) !== node;
    });
    const quorum = quorumOf(voters, leadership.runs.last === 0);
    if (voters.length === 0 || voters.length - lacking.length >= quorum) return;
    const names = lacking.map(nameOf).join(", ");
    const message = `${node} became leader in term ${term} without votes from ${names} (${voters.length} voters in total)`;
    this.#findings.add("elected-by-majority", message, where);
  }
}
