/**
 * The data that the views draw. The live page builds it from the nodes' responses, and the simulator builds it from its Raft
 * instances.
 */

export interface ShownNode {
  readonly id: string;
  /** Leader, Candidate, Follower or Learner. For a node that is not live, a status such as Down. */
  readonly role: string;
  readonly isLive: boolean;
  /** The node has stopped responding, so `state` may be stale. */
  readonly isOutdated: boolean;
  /** The page cannot tell whether the node is up. */
  readonly isUnseen?: boolean;
  readonly isCutOff: boolean;
  readonly isAsleep: boolean;
  /** The node has a leader, but has lacked committed entries for an election timeout. */
  readonly isCatchingUp?: boolean;
  /** The node's side of a partition, numbered from 1. */
  readonly group?: number;
  /** The leader's replication progress for this node. */
  readonly progress?: { readonly matchIndex: number; readonly nextIndex: number } | undefined;
  /** The address of a real node, or empty if it is unknown. */
  readonly address?: string;
  /** A short text about what the node is waiting for, or empty. */
  readonly waitsFor: string;
  /** The elapsed fraction of the node's election timeout, from 0 to 1. */
  readonly silence: number;
  /** The last known state. */
  readonly state: ShownState | null;
}

export interface ShownState {
  readonly term: number;
  readonly leader: string | null;
  readonly commitIndex: number;
  /** The index of the first entry of `log`. */
  readonly logStart: number;
  readonly log: readonly { readonly term: number; readonly cmd: string }[];
}

/** Returns the index after the last entry of the log. */
export function endOf({ logStart, log }: ShownState): number {
  return logStart + log.length;
}

/**
 * Returns how many committed entries a node lacks, if its log ends before the cluster's commit index. Returns 0 for a node
 * that keeps up with a leader: the nodes are polled at different times, so under load each of them would seem to be behind.
 */
export function entriesBehind(node: ShownNode, nodes: readonly ShownNode[]): number {
  const { state, isLive, isCutOff, isCatchingUp } = node;
  if (state === null || node.isUnseen || (isLive && state.leader !== null && !isCutOff && !isCatchingUp))
    return 0;
  const best = nodes.reduce((a, { state: b }) => (b && b.commitIndex > a.commitIndex ? b : a), state);
  const missing = best.commitIndex + 1 - endOf(state);
  // A deposed leader also lacks the entries that will replace its uncommitted ones.
  const replaced = state.log.filter(
    ({ term }, at) => term !== (best.log[state.logStart + at - best.logStart]?.term ?? term),
  );
  return missing > 0 ? missing + replaced.length : 0;
}

export type Sentence = readonly [what: string, why: string];

export interface TimelineEvent {
  readonly key: number;
  /** In milliseconds, by the browser's clock or the simulator's. */
  readonly time: number;
  /** The page did not see when the event happened, so `time` only sorts it. */
  readonly isUndated?: boolean;
  /** 0 if the event belongs to no term. */
  readonly term: number;
  readonly sentence: Sentence;
  /** The sentence's subject, if that is a node. It is shown before the sentence, as in `Node A`. */
  readonly node?: string | undefined;
}

/** The actions that inject or end a fault, named as in the chaos routes. */
export type FaultName = "stop" | "start" | "cut" | "reconnect";
