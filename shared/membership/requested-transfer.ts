import { findNode } from "../raft/configuration.ts";
import { isMember } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { Uses } from "../replica/node-context.ts";

export type TransferRefusal = "unknown-member" | "not-a-voter" | "last-voter" | "member-unreachable";

/** A transfer holds writes back for up to one election timeout. If it fails, they get the rest of this many timeouts. */
const TIMEOUTS_PER_ATTEMPT = 3;

/** The leader's part of a leadership transfer that an operator has requested. */
export class RequestedTransfer {
  readonly #context: Uses<"raft" | "wake">;
  #last = { term: 0, at: 0 };

  constructor(context: Uses<"raft" | "wake">) {
    this.#context = context;
  }

  /** Starts a transfer to `to`, or to the best voter. Returns null if one is under way or will be tried again. */
  start(to: NodeId | undefined, now: number): TransferRefusal | null {
    const { raft } = this.#context;
    const configuration = raft.configuration!;
    if (to !== undefined && findNode(configuration, to) === undefined) return "unknown-member";
    const voters = raft.view().peers.filter(({ id }) => isMember(configuration, id) && id === (to ?? id));
    if (voters.length === 0) return to === undefined ? "last-voter" : "not-a-voter";
    // A quiesced leader does not know which followers are up.
    this.#context.wake();
    const timeoutMs = raft.electionTimeoutMs();
    if (!voters.some(({ contactMs }) => contactMs !== null && contactMs < timeoutMs))
      return "member-unreachable";
    if (this.#last.term === raft.term && now < this.#last.at + TIMEOUTS_PER_ATTEMPT * timeoutMs) return null;
    this.#last = { term: raft.term, at: now };
    raft.step({ type: "transfer", ...(to !== undefined && { to }) }, now);
    return null;
  }
}
