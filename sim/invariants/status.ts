import type { NodeStatus } from "../../shared/health/status.ts";
import type { LogIndex } from "../../shared/raft/types.ts";
import type { DiskContent } from "../cluster/observed-disk.ts";
import type { Report } from "./violation.ts";

/**
 * Returns a check for /status responses. A response must still be true after a crash, and all nodes must show the same
 * committed commands.
 */
export function statusCheck(
  report: Report,
): (status: NodeStatus, durable: DiskContent, commit: LogIndex) => void {
  /** The committed commands that /status has shown, keyed by their position among the clients' commands. */
  const lines = new Map<number, string>();
  return (status, durable, commit) => {
    const { node, term, state, leader, raft } = status;
    const lie = (what: string) => report("status-is-true", `${node} shows ${what}`);
    if (term > durable.term) lie(`term ${term}, its disk has ${durable.term}`);
    if (raft.durableIndex > durable.log.length) {
      lie(`${raft.durableIndex} entries as durable, its disk has ${durable.log.length}`);
    }
    if (raft.commitIndex > commit || raft.appliedIndex > commit) {
      lie(`commit index ${raft.commitIndex}, applied ${raft.appliedIndex}; it knows ${commit}`);
    }
    if (state === "Leader" && leader !== node) lie(`that it leads, and ${leader} as leader`);
    status.log.forEach((line, place) => {
      const commandIndex = status.logStart + place;
      if (commandIndex > status.commitIndex) return;
      const shown = JSON.stringify(line);
      const known = lines.getOrInsertComputed(commandIndex, () => shown);
      if (known !== shown) lie(`${shown} as command ${commandIndex}, which was ${known}`);
    });
  };
}
