import type { ObserveReply } from "../shared/http/observe/observe-reply.ts";
import type { LogLine } from "../shared/node/api.ts";

/** A node as the page knows it. */
export interface SeenNode {
  /** Its address, for a listed node that has never come. */
  readonly id: string;
  /** Its base URL for this browser. */
  url: string;
  /** `crashed`: down because a user asked for it. */
  contact: "asking" | "up" | "down" | "crashed";
  /** This browser does not reach it, and asks through another node. */
  isRelayed: boolean;
  /** Its answer takes much longer than the last one did. A paused process is late before it counts as down. */
  isLate: boolean;
  /** Its last answer, which stays when it is down. */
  look: ObserveReply | null;
  answeredAt: number;
  /** What it has answered instead. */
  refusal: string | null;
}

export type LiveNode = SeenNode & { look: ObserveReply };

export function isLive(node: SeenNode): node is LiveNode {
  return node.contact === "up" && node.look !== null;
}

export function isCutOff(node: SeenNode): boolean {
  return isLive(node) && node.look.observed?.isCutOff === true;
}

export function roleOf(node: SeenNode): string {
  if (!isLive(node)) return node.contact === "asking" ? "No answer yet" : "Down";
  return node.look.observed?.learners.includes(node.id) ? "Learner" : node.look.state;
}

/** From the founding on, listed nodes that have never come are none. */
export function votersOf({ raft }: ObserveReply): number {
  return raft.clusterSize - (raft.commitIndex > 0 ? raft.peers.filter(({ id }) => id === null).length : 0);
}

/** The index that its next command would get. */
export function logEnd({ logStart, log }: ObserveReply): number {
  return logStart + log.length;
}

/** The lines from index `from` to before `end`, as far as the look has them. */
export function linesOf(
  { log, logStart }: ObserveReply,
  from: number,
  end = Number.POSITIVE_INFINITY,
): LogLine[] {
  return log.slice(Math.max(0, from - logStart), Math.max(0, end - logStart));
}

/** The live nodes, those with the newest knowledge first. */
export function byKnowledge(nodes: readonly SeenNode[]): LiveNode[] {
  const rank = (node: LiveNode) => [Number(!isCutOff(node)), node.look.term, node.look.raft.commitIndex];
  return nodes.filter(isLive).sort(
    (a, b) =>
      rank(b)
        .map((value, at) => value - rank(a)[at]!)
        .find(Boolean) ?? 0,
  );
}
