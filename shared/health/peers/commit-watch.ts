import type { KnownPeers } from "../../membership/discovery/known-peers.ts";
import type { LeaderNotes, RequestHead } from "../../peers/wire/exchange.ts";
import { isMember, quorumValue, withoutOpenSlots } from "../../raft/quorum.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { DurableView } from "../../replica/durable-view.ts";
import type { CatchUp } from "../../replica/log/catch-up.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { Clock } from "../../replica/ports.ts";
import { plural } from "../../text/plural.ts";
import type { PeerHealth } from "./peer-health.ts";

interface CommitWatchParts {
  readonly catchUp: CatchUp;
  readonly clock: Clock;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
}

/** Writes count as stuck if entries are pending and the commit index has not advanced for this many election timeouts. */
const STUCK_AFTER_TIMEOUTS = 2;

/** The diagnostics in the leader's last RPC, and the address to which the leader sent it. */
interface LeaderRpc {
  readonly id: NodeId;
  readonly to: string;
  readonly writeProblem: string | undefined;
  readonly callProblem: string | undefined;
}

/**
 * Explains why writes cannot commit although there is a leader: a majority answers heartbeats, but accepts no entries. Only
 * the leader sees that. Its RPCs carry the cause to the followers, so that each node can show it.
 */
export class CommitWatch {
  readonly #parts: CommitWatchParts;
  readonly #known: KnownPeers;
  readonly #health: PeerHealth;
  /** Since when this node has been an active leader. Null if it is not the leader, or is quiesced. */
  #leadsSince: number | null = null;
  /** The time since which uncommitted entries have waited with the commit index at `index`. Null if all entries are committed. */
  #waiting: { readonly since: number; readonly index: LogIndex } | null = null;
  /**
   * The cached explanation of why writes cannot commit, such as "leader A is waiting for its disk", or null if they can. The
   * leader attaches it to its RPCs, so that followers can show it. `poll` refreshes it once per heartbeat interval, or in
   * every loop turn while there is a problem.
   */
  #announced: { readonly at: number; readonly problem: string | null } = { at: 0, problem: null };
  #lastLeaderRpc: LeaderRpc | null = null;

  constructor(parts: CommitWatchParts, known: KnownPeers, health: PeerHealth) {
    this.#parts = parts;
    this.#known = known;
    this.#health = health;
  }

  /** Updates the check for stuck writes. Must be called in every turn of the loop. */
  poll(now: number): void {
    const { options } = this.#parts;
    const { view } = this.#parts.durable;
    const { role, quiet, commitIndex, lastIndex } = view;
    const leads = role === "Leader" && !quiet;
    this.#leadsSince = leads ? (this.#leadsSince ?? now) : null;
    if (!leads || commitIndex === lastIndex) this.#waiting = null;
    else if (this.#waiting?.index !== commitIndex) this.#waiting = { since: now, index: commitIndex };
    if (this.#announced.problem !== null || now - this.#announced.at >= options.timings.heartbeatMs)
      this.#announced = { at: now, problem: this.#ownProblem() };
  }

  /** The diagnostics that this node, if it leads, sends to the peer at `address`. */
  notesFor(address: string): LeaderNotes {
    if (this.#leadsSince === null) return {};
    const writeProblem = this.#announced.problem;
    const callProblem = this.#health.refusalAt(address);
    return { ...(writeProblem !== null && { writeProblem }), ...(callProblem !== null && { callProblem }) };
  }

  /** Records the diagnostics in an incoming RPC, if it comes from the leader. */
  recordRpc(head: RequestHead): void {
    if (head.id !== this.#parts.raft.leader) return;
    const { id, to, writeProblem, callProblem } = head;
    this.#lastLeaderRpc = { id, to, writeProblem, callProblem };
  }

  /** Returns why writes cannot commit, in one line, or null if no problem is known. */
  writeProblem(): string | null {
    return this.#ownProblem() ?? this.#notes()?.writeProblem ?? null;
  }

  /** Describes in one line which RPCs to or from this node an intermediary, such as a proxy, rejects. Null if there are none. */
  callProblem(): string | null {
    const refused = this.#known.peers().flatMap(({ id, address }) => {
      const problem = this.#health.refusalAt(address);
      return problem === null ? [] : `${id ?? "a peer"} at ${address} ${problem}`;
    });
    const notes = this.#notes();
    if (notes?.callProblem !== undefined)
      refused.push(`leader ${notes.id} contacts this node at ${notes.to}, which ${notes.callProblem}`);
    return refused.length === 0 ? null : refused.join(", ");
  }

  #notes(): LeaderRpc | null {
    return this.#lastLeaderRpc?.id === this.#parts.durable.view.leader ? this.#lastLeaderRpc : null;
  }

  #ownProblem(): string | null {
    const { id: self, clock, catchUp, raft } = this.#parts;
    const { view } = this.#parts.durable;
    const timeoutMs = raft.maxElectionTimeoutMs();
    const now = clock.now();
    // Report no problem just after an election, because the followers need time to respond to the new leader.
    if (now - (this.#leadsSince ?? now) < timeoutMs || view.configuration === null) return null;
    const voters = withoutOpenSlots(view.configuration);
    const isStuck = now - (this.#waiting?.since ?? now) >= STUCK_AFTER_TIMEOUTS * timeoutMs;
    const needed = isStuck ? view.commitIndex + 1 : catchUp.pastCommit;
    const isUnreached = (contactMs: number | null) => contactMs === null || contactMs > timeoutMs;
    const late = view.peers.filter(
      ({ id, matchIndex, contactMs }) =>
        isMember(voters, id) && (matchIndex < needed || isUnreached(contactMs)),
    );
    const isAble = (id: NodeId) => Number(!late.some((one) => one.id === id));
    if (quorumValue(voters, isAble, 0) > 0) return isStuck ? `leader ${self} is waiting for its disk` : null;
    const causes = late.map(({ id, matchIndex, contactMs }) => {
      const address = this.#known.addressOf(id) ?? "an unknown address";
      const lag = this.#parts.durable.lagOf(matchIndex);
      const seen = isUnreached(contactMs)
        ? "does not respond"
        : `is missing ${plural(lag, "entry", "entries")}`;
      return `${id} at ${address} ${this.#health.problemAt(address) ?? seen}`;
    });
    return `leader ${self} cannot replicate to a majority: ${causes.join(", ")}`;
  }
}
