import type { LogIndex, RaftView } from "../raft/types.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { RaftReader } from "./core.ts";

/** The core's state as it would survive a crash. Whatever a node tells clients about terms and leaders comes from here. */
export class DurableView {
  /** As of the last turn. */
  view: RaftView;
  readonly #raft: RaftReader;
  readonly #log: LogStore;

  constructor(raft: RaftReader, log: LogStore) {
    this.#raft = raft;
    this.#log = log;
    this.view = raft.view();
  }

  /** While a term or a vote is being written, the view gains nothing that a crash would undo, but loses what has ended. */
  refresh(): void {
    const raft = this.#raft;
    const { view } = this;
    this.view = raft.hardStateIsDurable()
      ? raft.view()
      : {
          ...view,
          role: view.role === "Candidate" && raft.role !== "Follower" ? "Candidate" : "Follower",
          leader: view.role !== "Leader" && view.leader === raft.leader ? view.leader : null,
          quiet: view.quiet && raft.quiet,
          peers: [],
        };
  }

  /** Returns the number of entries after `matchIndex`, allowing for a restored cluster, whose log does not begin at index 1. */
  lagOf(matchIndex: LogIndex): number {
    return Math.max(0, this.view.lastIndex - Math.max(matchIndex, this.#log.firstIndex - 1));
  }

  /**
   * Returns how many entries a follower is behind. Returns null until the follower has responded to this leader, because
   * until then `matchIndex` says nothing about its log.
   */
  knownLagOf(
    peer: { readonly matchIndex: LogIndex; readonly contactMs: number | null } | undefined,
  ): number | null {
    return peer === undefined || peer.contactMs === null ? null : this.lagOf(peer.matchIndex);
  }
}
