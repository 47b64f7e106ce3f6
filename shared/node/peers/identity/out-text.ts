import { DIFFERS, isDivergence } from "../../../protocol/released-texts.ts";
import type { LogIndex, NodeId } from "../../../raft/types.ts";

/** Messages about a quarantined member. Its problem is stored as text that continues the phrase "its data directory". */

/** The advice for a group, whose members are fixed and cannot be replaced. */
export const GROUP_ADVICE =
  "The group serves while its two other members do. To have three members again, copy its data to a group with a new name";

export function divergenceProblem(leader: NodeId, index: LogIndex): string {
  return `${DIFFERS} of node ${leader} at entry ${index}. That log contradicts this one, so members have lost data, and this one may hold the only copy of acknowledged writes`;
}

export function outText(id: NodeId, problem: string, isInGroup: boolean): string {
  const differs = isDivergence(problem);
  if (isInGroup) {
    const backup = differs ? `. A stale backup of member ${id} saves its data` : "";
    return `member ${id} takes no part: its storage ${problem}${backup}. ${GROUP_ADVICE}`;
  }
  const first = differs ? "Take a stale backup of it, then" : "Put its newest directory back, or";
  return `node ${id} takes no part: its data directory ${problem}. ${first} replace it: an empty directory, --join and --replace ${id}`;
}
