import type { Uses } from "../../context/node-context.ts";
import type { Introduction } from "../../wire/messages.ts";
import { hasSlotFor } from "../admission/checks.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/**
 * Wakes this node for a sender that is looking for its peers or for a leader.
 *
 * Learners and non-members send such RPCs themselves, so without a leader they could wake each other forever. If such a node
 * has given up looking for a leader, it therefore stays quiet, unless it does not accept the sender's messages yet. It still
 * responds and votes. A voter that knows its cluster sends no such RPCs without a leader, so it always wakes.
 */
export function wakeForSender(
  context: Uses<"raft" | "wake">,
  directory: PeerDirectory,
  sender: Introduction,
): void {
  if (!context.raft.hasGivenUp || directory.own.isBoundVoter || !directory.acceptsMessagesOf(sender))
    context.wake();
}

/**
 * Wakes this node, if necessary, for an RPC without messages. A sender that can never join must not keep the cluster awake.
 *
 * A node whose join was interrupted wakes to repeat its request, because the sender may be a leader that its log does not name
 * yet. That does not apply to a sender that asks to join too, or the two would wake each other forever.
 */
export function wakeForDiscovery(
  context: Uses<"raft" | "wake">,
  directory: PeerDirectory,
  sender: Introduction,
): void {
  const { configuration } = directory.known;
  if (sender.clusterId !== null && sender.joins === undefined && directory.own.mustAskAgain) context.wake();
  else if (configuration === null || hasSlotFor(sender.id, configuration))
    wakeForSender(context, directory, sender);
}
