import { findNode } from "../raft/configuration.ts";
import { isMember } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { Turns } from "../replica/turns.ts";

interface TransferParts {
  readonly core: CoreRequests;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

export type TransferRefusal = "unknown-member" | "not-a-voter" | "last-voter" | "member-unreachable";

/** A transfer holds writes back for up to one election timeout. If it fails, they get the rest of this many timeouts. */
const TIMEOUTS_PER_ATTEMPT = 3;

/** The leader's part of a leadership transfer that an operator has requested. */
export class RequestedTransfer {
  readonly #parts: TransferParts;
  #last = { term: 0, at: 0 };

  constructor(parts: TransferParts) {
    this.#parts = parts;
  }

  /** Starts a transfer to `to`, or to the best voter. Returns null if one is under way or will be tried again. */
  start(to: NodeId | undefined, now: number): TransferRefusal | null {
    const { raft } = this.#parts;
    const configuration = raft.configuration!;
    if (to !== undefined && findNode(configuration, to) === undefined) return "unknown-member";
    const voters = raft.view().peers.filter(({ id }) => isMember(configuration, id) && id === (to ?? id));
    if (voters.length === 0) return to === undefined ? "last-voter" : "not-a-voter";
    // A quiesced leader does not know which followers are up.
    this.#parts.turns.wake();
    const timeoutMs = raft.electionTimeoutMs();
    if (!voters.some(({ contactMs }) => contactMs !== null && contactMs < timeoutMs))
      return "member-unreachable";
    if (this.#last.term === raft.term && now < this.#last.at + TIMEOUTS_PER_ATTEMPT * timeoutMs) return null;
    this.#last = { term: raft.term, at: now };
    this.#parts.core.transferLeadership(to === undefined ? {} : { to }, now);
    return null;
  }
}
