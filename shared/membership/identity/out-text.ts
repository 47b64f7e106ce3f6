import { DIFFERS, isDivergence } from "../../protocol/released-texts.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import { DELETED_DATA } from "../../storage/peer-records.ts";

/** Messages about a quarantined member. Its problem is stored as text that continues the phrase "its data directory". */

/** The advice for a group, whose members are fixed and cannot be replaced. */
export const GROUP_ADVICE =
  "The group stays available as long as its other two members do. To get back to three members, copy its data to a group with a new name";

export function divergenceProblem(leader: NodeId, index: LogIndex): string {
  return `${DIFFERS} of node ${leader} at entry ${index}. That log contradicts this one, so members have lost data, and this one may hold the only copy of acknowledged writes`;
}

export function outText(id: NodeId, problem: string, isInGroup: boolean): string {
  if (isInGroup) {
    const backup = isDivergence(problem) ? `. To save its data, take a stale backup of member ${id}` : "";
    return `member ${id} is excluded: its storage ${problem}${backup}. ${GROUP_ADVICE}`;
  }
  return `node ${id} is excluded: its data directory ${problem}. ${firstStep(problem)} replace it: an empty directory, --join and --replace ${id}`;
}

function firstStep(problem: string): string {
  if (problem === DELETED_DATA)
    return "Take a backup of it before a restart, which loses its data: GET /v1/backup?stale. Restore that backup if no majority is left, or else";
  return isDivergence(problem)
    ? "Take a stale backup of it, then"
    : "Put back its most recent data directory, or";
}
