import type { Uses } from "../../context/node-context.ts";
import type { Introduction } from "../../wire/messages.ts";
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
