import type { Introduction } from "../../peers/wire/exchange.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Turns } from "../../replica/turns.ts";
import { hasSlotFor } from "../admission/checks.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/**
 * Wakes this node for a sender that is looking for its peers or for a leader.
 *
 * Learners and non-members send such RPCs themselves, so without a leader they could wake each other forever. If such a node
 * has given up looking for a leader, it therefore stays quiesced, unless it does not accept the sender's messages yet. It still
 * responds and votes. A voter that knows its cluster sends no such RPCs without a leader, so it always wakes.
 */
export function wakeForSender(
  parts: { readonly raft: RaftReader; readonly turns: Turns },
  directory: PeerDirectory,
  sender: Introduction,
): void {
  if (!parts.raft.hasGivenUp || directory.own.isBoundVoter || !directory.acceptsMessagesOf(sender))
    parts.turns.wake();
}

/** The initial minimum interval at which members wake a joining node. One attempt to join lasts this long. */
const FIRST_INTERVAL_MS = 10_000;

/**
 * Wakes this node, if necessary, for an RPC without messages. A sender that can never join must not keep the cluster awake.
 *
 * A node that has given up its join wakes to repeat its request, unless the sender asks to join too: the sender may be a
 * leader, even if this node's log does not name it. The request wakes the members in turn. So the interval between such
 * attempts doubles, or a join that keeps failing would keep all nodes awake.
 */
export class DiscoveryWaker {
  #retryAt = Number.NEGATIVE_INFINITY;
  #retries = 0;

  wakeFor(
    parts: { readonly clock: Clock; readonly raft: RaftReader; readonly turns: Turns },
    directory: PeerDirectory,
    sender: Introduction,
  ): void {
    const { configuration } = directory.known;
    if (parts.raft.hasGivenUp && sender.joins === undefined && directory.introduction().joins !== undefined) {
      const now = parts.clock.now();
      if (now < this.#retryAt) return;
      this.#retryAt = now + FIRST_INTERVAL_MS * 2 ** this.#retries++;
      parts.turns.wake();
    } else if (configuration === null || hasSlotFor(sender.id, configuration)) {
      wakeForSender(parts, directory, sender);
    }
  }
}
