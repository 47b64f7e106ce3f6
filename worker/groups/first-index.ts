import type { HandleRequest, MemberAnswer } from "../../shared/groups/member-rpc.ts";
import { httpError } from "../../shared/http/http-error.ts";
import type { LogIndex } from "../../shared/raft/types.ts";
import type { PlatformStorage } from "../platform/platform-types.ts";

/** Sends a request to both peers. A promise resolves with null if its peer does not respond. */
export type AskPeers = (request: HandleRequest) => Promise<MemberAnswer | null>[];

const PROPOSAL_KEY = "first-index";

/**
 * Chooses the index of a blank member's first entry. It is 1, unless an import creates the group.
 *
 * A member treats everything up to its first entry as committed, so it may start at N only if no leader can ever write below N.
 * Each member therefore has one vote: the index that it has proposed, or else the one at which it has started. A member starts
 * at its own vote only if a peer's vote is as high, and otherwise at the higher of both peers' votes. Two members then start at
 * the median of the votes. The third may start lower: it cannot win an election, and catches up by a snapshot.
 */
export class FirstIndex {
  readonly #storage: PlatformStorage;
  readonly #askPeers: AskPeers;
  #chosen: LogIndex | undefined;
  #asking: Promise<void> | undefined;

  constructor(storage: PlatformStorage, askPeers: AskPeers) {
    this.#storage = storage;
    this.#askPeers = askPeers;
  }

  /** Valid once `settle` is done. */
  get value(): LogIndex {
    return this.#chosen ?? 1;
  }

  get #proposal(): LogIndex | undefined {
    return this.#storage.kv.get(PROPOSAL_KEY) as LogIndex | undefined;
  }

  /** Votes for `index`, unless this member has voted. The vote is durable before any peer hears of it. */
  propose(index: LogIndex): void {
    if (this.#proposal === undefined) this.#storage.kv.put(PROPOSAL_KEY, index);
  }

  /** Handles a peer's proposal. Returns this member's own if that is higher. Otherwise returns null, and the member must start now. */
  accept(proposed: LogIndex): LogIndex | null {
    const own = this.#proposal ?? proposed;
    if (own > proposed) return own;
    this.#chosen ??= own;
    return null;
  }

  /** Returns undefined if `value` is valid already. Otherwise asks the peers, and rejects with `no-leader` if too few respond. */
  settle(): Promise<void> | undefined {
    const own = this.#chosen === undefined ? this.#proposal : undefined;
    if (own === undefined) return undefined;
    this.#asking ??= this.#ask(own).finally(() => {
      this.#asking = undefined;
    });
    return this.#asking;
  }

  async #ask(own: LogIndex): Promise<void> {
    const votes = this.#askPeers({ proposeFirstIndex: own }).map(async (asked) => voteIn(await asked));
    const seconded = votes.map(async (vote) => ((await vote) ?? 0) >= own || Promise.reject());
    const chosen = await Promise.any(seconded).then(
      () => own,
      async () => {
        const [one, other] = await Promise.all(votes);
        return one && other ? Math.max(one, other) : undefined;
      },
    );
    this.#chosen ??= chosen;
    if (this.#chosen !== undefined) return;
    const message =
      "an import has begun to create this group, and a member must respond before that can go on";
    throw httpError(503, "no-leader", message, { outcome: "none" });
  }
}

function voteIn(answer: MemberAnswer | null): LogIndex | null {
  return answer !== null && answer.error === undefined ? (answer.value as LogIndex) : null;
}
