import type { NodeId } from "../../raft/types.ts";

/**
 * Returns the message for a follower whose committed entries conflict with its leader's log. That happens only if other
 * nodes have lost acknowledged entries.
 */
export function contradictionText(leader: NodeId): string {
  return (
    `The log of leader ${leader} contradicts entries that this node has committed, so other nodes have lost data. ` +
    `This node ignores ${leader} and keeps its own data`
  );
}

/** Returns the message for a node whose program is too old. `problem` says why it cannot apply the committed entries. */
export function oldProgramText(problem: string): string {
  return (
    `This node runs an older program than other members: ${problem}. ` +
    "It will not serve clients until you upgrade it"
  );
}

export function lostEntriesText(follower: NodeId): string {
  return `Node ${follower} has lost entries that it had acknowledged, and no longer counts toward a majority`;
}
