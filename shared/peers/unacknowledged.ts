import type { RaftReader } from "../replica/core.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { PeerGate } from "./collaborators.ts";
import { payloadBytes } from "./peer-link.ts";

/**
 * A message below this size is sent unchanged, even if the follower already has its entries. The repetition costs little,
 * and the message still serves as a heartbeat and delivers the commit index.
 */
const MIN_BYTES = 16 << 10;

/**
 * Removes from a queued message the entries that the follower has acknowledged meanwhile. Returns null if no entry is left.
 * Such duplicates arise on a slow link: a heartbeat overtakes the AppendEntries that probes the follower's log. The
 * heartbeat's acknowledgement ends the probing, and the leader queues the same entries again.
 */
export function unacknowledged(
  { raft, durable: { view } }: { readonly raft: RaftReader; readonly durable: DurableView },
  gate: PeerGate,
  message: NodeMessage,
): NodeMessage | null {
  if (message.type !== "AppendEntries" || message.term !== raft.term || message.term !== view.term)
    return message;
  const matchIndex = view.peers.find(({ id }) => id === message.to)?.matchIndex ?? 0;
  const count = matchIndex - message.prevLogIndex;
  if (count <= 0 || payloadBytes(message) < MIN_BYTES) return message;
  if (count >= message.entries.length) return null;
  const rest = {
    ...message,
    prevLogIndex: matchIndex,
    prevLogTerm: message.entries[count - 1]!.term,
    entries: message.entries.slice(count),
    fingerprint: gate.fingerprintAt(matchIndex),
  };
  return rest;
}
