import type { Introduction } from "../../peers/wire/exchange.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Turns } from "../../replica/turns.ts";
import { hasSlotFor } from "../admission/checks.ts";
import type { PeerDirectory } from "./peer-directory.ts";

interface WakerParts {
  readonly clock: Clock;
  readonly directory: PeerDirectory;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

/** The initial minimum interval at which members wake a joining node. One attempt to join lasts this long. */
const FIRST_INTERVAL_MS = 10_000;

/** Decides whether a quiesced node wakes for a sender that is looking for its peers or for a leader. */
export class Waker {
  readonly #parts: WakerParts;
  #retryAt = Number.NEGATIVE_INFINITY;
  #retries = 0;

  constructor(parts: WakerParts) {
    this.#parts = parts;
  }

  /** Handles an RPC without messages. A sender that can never join must not keep the cluster awake. */
  wakeForDiscovery(sender: Introduction): void {
    const { configuration } = this.#parts.directory.known;
    if (this.#mayResumeJoinAt(sender)) this.#retryJoin();
    else if (configuration === null || hasSlotFor(sender.id, configuration)) this.wakeForSender(sender);
  }

  /** Handles a sender that is a member or may become one. */
  wakeForSender(sender: Introduction): void {
    if (!this.#wouldWakeEachOther(sender)) this.#parts.turns.wake();
  }

  /**
   * Learners and non-members contact their peers when they have no leader, so two of them could wake each other forever. Such
   * a node stays quiesced once it has given up looking for a leader. It still responds and votes. It does wake for a sender
   * whose messages it does not accept yet, because it must identify that sender.
   */
  #wouldWakeEachOther(sender: Introduction): boolean {
    const { directory, raft } = this.#parts;
    const contactsPeersWhenAwake = !directory.own.isBoundVoter;
    return raft.hasGivenUp && contactsPeersWhenAwake && directory.acceptsMessagesOf(sender);
  }

  /**
   * Whether this node has given up its join, and the sender may be a leader. That is any sender that does not ask to join
   * too, even if this node's log does not name it.
   */
  #mayResumeJoinAt(sender: Introduction): boolean {
    const { directory, raft } = this.#parts;
    const hasGivenUpJoin = raft.hasGivenUp && directory.own.joinRequest !== undefined;
    return hasGivenUpJoin && sender.joins === undefined;
  }

  /** The request wakes the members in turn. So the interval doubles, or a join that keeps failing would keep all nodes awake. */
  #retryJoin(): void {
    const { clock, turns } = this.#parts;
    const now = clock.now();
    if (now < this.#retryAt) return;
    this.#retryAt = now + FIRST_INTERVAL_MS * 2 ** this.#retries++;
    turns.wake();
  }
}
