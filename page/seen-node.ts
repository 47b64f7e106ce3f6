import type { ObserveReply } from "../shared/http/observe/observe-reply.ts";
import type { LogLine, PeerStatus } from "../shared/node/api.ts";

/** A node as the page knows it. */
export interface SeenNode {
  /** The node's id, or its address if it is listed but has never joined. */
  readonly id: string;
  /** The node's base URL for this browser. */
  url: string;
  /** `crashed`: down because a user asked for it. `empty`: a member of a group that has never been written. */
  contact: "asking" | "up" | "down" | "crashed" | "empty";
  /** The browser cannot reach this node directly, and polls it through another node. */
  isRelayed: boolean;
  /** The pending poll is taking much longer than the previous one. A paused process is late before it counts as down. */
  isLate: boolean;
  /** The node's last response to GET /v1/observe. It is kept while the node is down. */
  report: ObserveReply | null;
  answeredAt: number;
  /** The error that the node has returned instead of a report. */
  refusal: string | null;
}

export type LiveNode = SeenNode & { report: ObserveReply };

export function isLive(node: SeenNode): node is LiveNode {
  return node.contact === "up" && node.report !== null;
}

export function isCutOff(node: SeenNode): boolean {
  return isLive(node) && node.report.observed?.isCutOff === true;
}

export function roleOf(node: SeenNode): string {
  if (node.contact === "empty") return "Empty";
  if (!isLive(node)) return node.contact === "asking" ? "No answer yet" : "Down";
  return node.report.observed?.learners.includes(node.id) ? "Learner" : node.report.state;
}

/** Returns the number of voters. Once the cluster is founded, listed nodes that have never joined do not count. */
export function votersOf({ raft }: ObserveReply): number {
  return raft.clusterSize - (raft.commitIndex > 0 ? raft.peers.filter(({ id }) => id === null).length : 0);
}

/**
 * Returns a peer's lag, or null if unknown. For a peer that has not responded, a leader before 0.4 reports its own log
 * length as the lag.
 */
export function knownLag({ matchIndex, lag }: PeerStatus): number | null {
  return matchIndex ? lag : null;
}

/** Returns the index that the node's next command would get. */
export function logEnd({ logStart, log }: ObserveReply): number {
  return logStart + log.length;
}

/** The lines from index `from` to before `end`, as far as the report has them. */
export function linesOf(
  { log, logStart }: ObserveReply,
  from: number,
  end = Number.POSITIVE_INFINITY,
): LogLine[] {
  return log.slice(Math.max(0, from - logStart), Math.max(0, end - logStart));
}

/** Returns the live nodes, the most up-to-date first. */
export function byKnowledge(nodes: readonly SeenNode[]): LiveNode[] {
  const rank = (node: LiveNode) => [Number(!isCutOff(node)), node.report.term, node.report.raft.commitIndex];
  return nodes.filter(isLive).sort(
    (a, b) =>
      rank(b)
        .map((value, at) => value - rank(a)[at]!)
        .find(Boolean) ?? 0,
  );
}
