import { isDeepStrictEqual } from "node:util";
import { readEntry } from "../evidence/entry.ts";
import type { Exchange } from "../evidence/exchange.ts";
import type { Identity, SampleReply, SampleRequest } from "./messages.ts";
import { flatFields, hasHints, rawEntries, replyTo, withValues } from "./messages.ts";

/** A request of the tested node. */
export interface NodeCall extends SampleRequest {
  readonly to: PlayedPeer;
  /** Whether the node still waits for the reply. */
  readonly isOpen: () => boolean;
  /** For how long the node has waited for the reply. */
  readonly waitedMs: () => number;
  /** Whether the reply went out on an open connection. */
  isAnswered: boolean;
  exchange: Exchange;
}

/** Decides whether a call arrives. A promise means that it arrives, and that its reply is delayed until the promise resolves. */
export type Network = (call: NodeCall) => boolean | Promise<void>;

export const ALL: Network = () => true;
export const NONE: Network = () => false;
export const PRE_VOTES: Network = ({ rpc }) => rpc.type === "pre-vote";
export const VOTES: Network = ({ rpc }) => rpc.type === "pre-vote" || rpc.type === "vote";

/** `stale` refuses a request of an earlier term, and `no` one of the current term. */
type Outcome = "yes" | "no" | "stale";

/** The program's own messages, from which the lab makes those of the peers. */
export class Samples {
  /** The node's first request of each type. With an empty log, it shows how the program writes position 0. */
  readonly requests = new Map<SampleRequest["rpc"]["type"], SampleRequest>();
  /** The node's replies, by route and by `outcome`. */
  readonly #replies = new Map<string, SampleReply>();
  /** The fields of a success that grow with the confirmed log, such as matchIndex. */
  growing: readonly string[] = [];
  /** Those of them that count only the entries of the call. */
  counting: readonly string[] = [];
  /** Those of them that count the follower's whole log, even beyond what the call confirms. */
  measuring: readonly string[] = [];
  /** Whether the lab has seen the node refuse a second candidate. If not, a reply that reads as a vote proves nothing. */
  refusesSecondVote = false;
  /** Whether the node can vote in a term that it has already reached. If not, its refusals do not depend on votedFor. */
  votesInOwnTerm = false;

  addRequest(call: SampleRequest): void {
    const { type, term, prevLogIndex, prevLogTerm } = call.rpc;
    if (this.requests.has(type)) return;
    // A leader may append a no-op before it sets nextIndex, so that its first call begins at position 1.
    const followsNoOp = type === "append" && prevLogTerm === term && prevLogIndex !== null;
    const empty = { prevLogTerm: this.requests.get("vote")?.rpc.lastLogTerm ?? 0 };
    this.requests.set(
      type,
      followsNoOp ? withValues(call, { ...empty, prevLogIndex: prevLogIndex - 1 }) : call,
    );
  }

  add(outcome: Outcome, reply: SampleReply): void {
    this.#replies.set(`${reply.request.rpc.type} ${reply.request.rpc.route} ${outcome}`, reply);
  }

  reply({ rpc }: SampleRequest, outcome: Outcome): SampleReply | undefined {
    return this.#replies.get(`${rpc.type} ${rpc.route} ${outcome}`);
  }

  /** Returns the number of entries that an index of a request stands for. A missing index stands for 0. */
  position({ rpc }: SampleRequest, field: "prevLogIndex" | "lastLogIndex" | "leaderCommit"): number {
    const empty = this.requests.get(rpc.type)?.rpc[field] ?? 0;
    return (rpc[field] ?? empty) - empty;
  }
}

/** A peer that the lab plays, with a term, a vote, a log and the receivers of Figure 2. So each of its replies is true. */
export class PlayedPeer implements Identity {
  readonly id: string;
  readonly port: number;
  term = 0;
  votedFor: string | null = null;
  log: unknown[] = [];
  gets: Network = PRE_VOTES;
  readonly #samples: Samples;

  constructor({ id, port }: Identity, samples: Samples) {
    this.id = id;
    this.port = port;
    this.#samples = samples;
  }

  /** The term of the entry at this position, from 1. */
  termAt(position: number): number | undefined {
    return (position > 0 && readEntry(this.log[position - 1]).term) || undefined;
  }

  /** The number of entries before those of an AppendEntries. Without prevLogIndex, new entries belong at the end. */
  before(call: SampleRequest): number {
    if (call.rpc.prevLogIndex !== null) return this.#samples.position(call, "prevLogIndex");
    const known = this.log.findIndex((entry) => isDeepStrictEqual(entry, rawEntries(call)[0]));
    return known < 0 ? this.log.length : known;
  }

  /** Whether the log has the entry that precedes those of an AppendEntries. */
  fits(call: SampleRequest): boolean {
    const prev = this.before(call);
    const term = this.termAt(prev);
    return prev === 0 || (prev <= this.log.length && term === (call.rpc.prevLogTerm ?? term));
  }

  /** Handles a call. Returns null if the lab does not know how the program would respond. */
  respond(call: NodeCall): { readonly status: number; readonly body: unknown } | null {
    const { type, term } = call.rpc;
    const yes = this.#samples.reply(call, "yes");
    if (yes === undefined || term === null) return null;
    const prev = this.before(call);
    if (term > this.term && type !== "pre-vote") Object.assign(this, { term, votedFor: null });
    const isYes = term >= this.term && (type === "append" ? this.#append(call) : this.#vote(call));
    const refusal = term < this.term ? "stale" : "no";
    const sample = isYes ? yes : (this.#samples.reply(call, refusal) ?? (type === "append" ? null : yes));
    if (sample === null) return null;
    // The node had an empty log when it wrote this refusal, so its conflict hints would be untrue of any other.
    if (type === "append" && !isYes && refusal === "no" && this.log.length > 0 && hasHints(sample))
      return null;
    // Some programs grant a pre-vote in the term that the request names.
    const echoesTerm = type === "pre-vote" && isYes && yes.term === yes.request.rpc.term;
    const { growing, counting, measuring } = this.#samples;
    const confirmed = (name: string): number =>
      (counting.includes(name) ? 0 : prev) + call.rpc.entries.length;
    const grown = (name: string): number =>
      Number(flatFields(yes.body).get(name)) + (measuring.includes(name) ? this.log.length : confirmed(name));
    const more = new Map((type === "append" && isYes ? growing : []).map((name) => [name, grown(name)]));
    const body = replyTo(call, sample, { term: echoesTerm ? term : this.term, isYes, more });
    return { status: sample.status, body };
  }

  #vote(call: NodeCall): boolean {
    const { length } = this.log;
    const lead =
      (call.rpc.lastLogTerm ?? 0) - (this.termAt(length) ?? 0) ||
      this.#samples.position(call, "lastLogIndex") - length;
    if (length > 0 && call.rpc.lastLogTerm !== null && lead < 0) return false;
    if (call.rpc.type === "pre-vote") return true;
    this.votedFor ??= call.from.id;
    return this.votedFor === call.from.id;
  }

  #append(call: NodeCall): boolean {
    if (!this.fits(call)) return false;
    const prev = this.before(call);
    for (const [at, entry] of rawEntries(call).entries())
      if (this.termAt(prev + at + 1) !== readEntry(entry).term)
        this.log = [...this.log.slice(0, prev + at), entry];
    return true;
  }
}
