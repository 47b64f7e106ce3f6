import type { Uses } from "../../context/node-context.ts";
import type { Introduction } from "../../wire/messages.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/**
 * Wakes this node for a caller that looks for its peers or for a leader.
 *
 * Learners and nodes that are not yet members make such calls themselves, so without a leader they could wake each other
 * forever. One that has given up therefore stays quiet, unless it does not accept the caller's messages yet. It still
 * answers, and votes. A bound voter makes no such calls without a leader, so it always wakes.
 */
export function wakeForSender(
  context: Uses<"raft" | "wake">,
  directory: PeerDirectory,
  sender: Introduction,
): void {
  if (!context.raft.hasGivenUp || directory.own.isBoundVoter || !directory.acceptsMessagesOf(sender))
    context.wake();
}
