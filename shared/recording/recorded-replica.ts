import type { NodeId, Term } from "../raft/types.ts";
import type { Evidence } from "./evidence.ts";
import type { Where } from "./findings.ts";
import type { RecordedElectorate } from "./recorded-elections.ts";
import type { FileHeader, FlightRecord, RecordedState } from "./records.ts";
import { isFileHeader } from "./records.ts";
import { RecordedNode, ReplicaLog } from "./replica-log.ts";
import type { RecordingSummary } from "./verdict.ts";

type Taken<Event extends FlightRecord["event"]> = Extract<FlightRecord, { event: Event }>;
type Election = Pick<Taken<"leader">, "term" | "clusterId" | "voters">;

/**
 * Replays one node's recording record by record, and checks its terms, votes and leadership. replica-log.ts checks its log.
 * Rules that involve several nodes are checked on the combined `Evidence`.
 */
export class RecordedReplica implements RecordedElectorate {
  readonly #first: FlightRecord & FileHeader;
  readonly #node: RecordedNode;
  readonly #log: ReplicaLog;
  #records = 0;
  #to = 0;
  /** The node's restart counter, or 0 before the first record is read. */
  #boot = 0;
  #ended: RecordingSummary["ended"] = null;
  #elections = 0;
  #durableTerm: Term = 0;
  #vote: NodeId | null = null;
  readonly #followings: { readonly term: Term; readonly leader: NodeId; readonly where: Where }[] = [];
  /** The inclusive ranges of terms for which the recording may lack votes. */
  readonly #unknownTerms: { readonly first: Term; readonly last: Term }[] = [];

  /** The handler of each event. Events without a handler affect no rule. */
  readonly #follows: { readonly [Event in FlightRecord["event"]]?: (record: Taken<Event>) => void } = {
    progress: (record) => this.#log.progress(record),
    truncated: ({ from, last }) => this.#log.truncate(from, last),
    term: ({ term }) => this.#raise(term),
    "hard-state": (record) => this.#makeDurable(record),
    candidate: () => this.#elections++,
    "vote-granted": (record) => {
      if (!record.preVote) this.#grant(record);
    },
    leader: (record) => this.#lead(record),
    follows: ({ term, leader }) => {
      this.#node.leads = false;
      this.#followings.push({ term, leader, where: this.#node.where });
    },
    "stepped-down": () => {
      this.#node.leads = false;
    },
    stopped: () => {
      this.#ended = "stopped";
    },
    failed: ({ code }) => {
      this.#ended = code === "removed" ? "removed" : "failed";
    },
  };

  constructor(first: FlightRecord & FileHeader, evidence: Evidence) {
    this.#first = first;
    this.#node = new RecordedNode(first.node, first.store, evidence);
    this.#log = new ReplicaLog(this.#node);
  }

  get store(): string {
    return this.#first.store;
  }

  summary(files: number): RecordingSummary {
    const { node, store, boot, wall } = this.#first;
    return {
      node,
      store,
      files,
      records: this.#records,
      firstBoot: boot,
      lastBoot: this.#boot,
      from: wall,
      to: this.#to,
      term: this.#node.term,
      last: this.#log.runs.last,
      commit: this.#log.indexes.commit,
      elections: this.#elections,
      ended: this.#ended,
    };
  }

  knows(term: Term): boolean {
    if (this.#unknownTerms.some(({ first, last }) => first <= term && term <= last)) return false;
    return term < this.#durableTerm || (term === this.#durableTerm && this.#vote !== null);
  }

  /** Finishes the replay after all records have been read. `isWhole`: the recording was read up to the end of its last record. */
  conclude(isWhole: boolean): void {
    const { id: node, evidence } = this.#node;
    const [clusterId, ...others] = this.#log.clusters;
    if (clusterId !== undefined && others.length === 0) {
      const { elections } = evidence.clusters.of(clusterId);
      for (const following of this.#followings) elections.followings.push({ ...following, node });
    }
    // The recording counts as complete only for terms below the durable term. The node may have restarted without a
    // recorder. It would then be back in its durable term, and could acknowledge entries that no record shows.
    this.#log.conclude(this.#durableTerm);
    if (this.#ended === null && isWhole) {
      this.#node.gap("tail", "may have kept running after its last record");
    }
  }

  take(record: FlightRecord, where: Where): void {
    const node = this.#node;
    const before = node.where;
    node.where = where;
    this.#records++;
    this.#to = record.wall;
    if (isFileHeader(record)) {
      this.#open(record, before);
      return;
    }
    if (this.#ended === "stopped") {
      node.refuse("recording-is-consistent", "has records after it stopped", before);
    }
    const follow = this.#follows[record.event] as ((record: FlightRecord) => void) | undefined;
    follow?.(record);
  }

  // ---- node starts, and gaps in the recording ----

  #open(fileHeader: FileHeader, before: Where): void {
    const node = this.#node;
    const { event, boot, state, dropped } = fileHeader;
    if (dropped > 0) node.gap("dropped", `could not write ${dropped} records`);
    if (this.#boot > 0 && event === "rotated") {
      if (boot === this.#boot && this.#isIn(state)) return;
      const problem = "continued from a state that does not match its earlier records";
      node.refuse("recording-is-consistent", problem, before);
      return;
    }
    if (this.#boot === 0) this.#begin(fileHeader);
    else this.#checkDurableState(fileHeader, before);
    this.#boot = boot;
    this.#ended = null;
    node.term = state.term;
    node.leads = state.leads;
    this.#durableTerm = state.durableTerm;
    this.#vote = state.vote;
    this.#log.adopt(state);
    if (state.vote !== null) this.#castVote(state.durableTerm, state.vote);
    if (state.leads && state.configuration !== null) {
      this.#leads({ term: state.term, clusterId: state.configuration.clusterId, voters: [] }, false);
    }
  }

  #begin({ event, boot, state }: FileHeader): void {
    if (event === "started" && boot === 1) return;
    this.#unknownTerms.push({ first: 0, last: state.durableTerm - 1 });
    const from = `start ${boot}, term ${state.term} and entry ${state.last}`;
    this.#node.gap("head", `has no records before ${from}`);
  }

  #isIn(state: RecordedState): boolean {
    const { term, leads } = this.#node;
    const known = { term, leads, durableTerm: this.#durableTerm, vote: this.#vote, ...this.#log.indexes };
    return Object.entries(known).every(([name, value]) => state[name as keyof typeof known] === value);
  }

  /** After a restart or a gap, checks that what was durable is still there. */
  #checkDurableState({ event, boot, state }: FileHeader, before: Where): void {
    const node = this.#node;
    const { commit } = this.#log.indexes;
    if (boot < this.#boot || (event === "started" && boot === this.#boot)) {
      node.refuse("boot-is-fresh", `recorded start ${boot} after start ${this.#boot}`, before);
    }
    const term = state.durableTerm;
    if (term < this.#durableTerm) {
      const problem = `went back to term ${term} although term ${this.#durableTerm} was durable`;
      node.refuse("monotonic-term", problem, before);
    } else if (term === this.#durableTerm && this.#vote !== null && state.vote !== this.#vote) {
      const now = `came back with a vote for ${state.vote ?? "no candidate"}`;
      node.refuse("one-vote-per-term", `voted for ${this.#vote} in term ${term}, but ${now}`, before);
    }
    if (boot === this.#boot && state.commit < commit) {
      node.refuse("monotonic-commit", `went back from commit index ${commit} to ${state.commit}`, before);
    }
    const first = this.#vote === null ? this.#durableTerm : this.#durableTerm + 1;
    if (first < term) this.#unknownTerms.push({ first, last: term - 1 });
    this.#log.survives(state, before);
    if (boot > this.#boot + 1) {
      const which = boot === this.#boot + 2 ? `start ${boot - 1}` : `starts ${this.#boot + 1} to ${boot - 1}`;
      this.#node.gap("away", `left no record of ${which}`, before);
    } else if (boot > this.#boot && this.#ended !== "stopped") {
      this.#node.gap("away", `did not record the end of start ${this.#boot}`, before);
    }
  }

  // ---- terms and votes ----

  #raise(term: Term): void {
    const node = this.#node;
    if (term <= node.term) node.refuse("monotonic-term", `went from term ${node.term} to ${term}`);
    node.term = term;
    node.leads = false;
  }

  #makeDurable({ term, vote }: Taken<"hard-state">): void {
    const node = this.#node;
    if (term < this.#durableTerm || term > node.term) {
      const problem = `persisted term ${term} while in term ${node.term}, after persisting term ${this.#durableTerm}`;
      node.refuse("monotonic-term", problem);
    }
    if (term === this.#durableTerm && this.#vote !== null && vote !== this.#vote) {
      const problem = `changed its vote in term ${term} from ${this.#vote} to ${vote ?? "no candidate"}`;
      node.refuse("one-vote-per-term", problem);
    }
    this.#durableTerm = term;
    this.#vote = vote;
    if (vote !== null) this.#castVote(term, vote);
  }

  #grant({ term, to }: Taken<"vote-granted">): void {
    this.#castVote(term, to);
    const isDurable = this.#durableTerm > term || (this.#durableTerm === term && this.#vote === to);
    if (isDurable) return;
    this.#node.refuse("vote-is-durable", `voted for ${to} in term ${term} before the vote was durable`);
  }

  #castVote(term: Term, to: NodeId): void {
    const { id, store, where } = this.#node;
    this.#node.evidence.votes.cast(id, store, term, to, where);
  }

  #lead(election: Taken<"leader">): void {
    const node = this.#node;
    const { term, clusterId } = election;
    if (term !== node.term) {
      node.refuse("recording-is-consistent", `became leader of term ${term} while in term ${node.term}`);
    }
    if (this.#durableTerm !== term || this.#vote !== node.id) {
      const problem = `became leader in term ${term} before its own vote was durable`;
      node.refuse("vote-is-durable", problem);
    }
    node.leads = true;
    this.#log.clusters.add(clusterId);
    this.#leads(election, true);
  }

  #leads({ term, clusterId, voters }: Election, isElected: boolean): void {
    const { id: node, store, where, evidence } = this.#node;
    const runs = this.#log.runs.copy();
    const { elections } = evidence.clusters.of(clusterId);
    elections.leads({ term, node, store, voters, runs, where }, isElected);
  }
}
