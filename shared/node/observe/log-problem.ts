import type { NodeId } from "../../raft/types.ts";

/**
 * Returns the message for a follower whose committed entries conflict with its leader's log. That happens only if other
 * nodes have lost acknowledged entries.
 */
export function contradictionText(leader: NodeId): string {
  return (
    `The log of leader ${leader} contradicts entries that are committed here: other nodes have lost data. ` +
    `This node takes nothing from ${leader} and keeps its own data`
  );
}

/** Returns the message for a node whose program is too old. `problem` says why it cannot apply the committed entries. */
export function oldProgramText(problem: string): string {
  return (
    `This node's program is older than that of other members: ${problem}. ` +
    "The node serves no client until it is started with theirs"
  );
}

export function lostEntriesText(follower: NodeId): string {
  return `Node ${follower} has lost entries that it had acknowledged: it does not count any more`;
}
