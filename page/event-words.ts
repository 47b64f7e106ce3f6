import { majorityOf, nodesNamed } from "./words.ts";

/** The sentences that the web UI and the simulator share. */

export const NO_LEADER = {
  title: "No leader.",
  text: "The followers are not receiving heartbeats. The first one to time out will start an election.",
} as const;

export function candidateText(term: number, voters: number): string {
  return `To win term ${term}, a candidate needs ${majorityOf(voters)} of ${voters} votes, including its own.`;
}

/** `voters` are the winner and the nodes that voted for it. The winner alone means that the others are not known. */
export function votesText(voters: readonly string[]): string {
  return `votes from ${voters.length > 1 ? nodesNamed(voters.toSorted()) : "a majority"}`;
}

export function leaderText(term: number, voters: readonly string[]): string {
  return `The leader won term ${term} with ${votesText(voters)}. It decides the order of all writes.`;
}

/** Why a node became a candidate. */
export const CANDIDACIES = {
  timeout: "its election timeout expired without a heartbeat.",
  "peer-lost": "the leader's port is refusing connections, so there is no need to wait for a timeout.",
  transfer: "the leader is transferring leadership to it.",
  wake: "the quiesced cluster woke up without a leader.",
  founding: "all nodes in the new cluster have responded, so there is no need to wait for a timeout.",
} as const;

export const STEPS_DOWN = {
  "higher-term": "It has seen a higher term.",
  "no-quorum": "It has not heard from a majority within an election timeout.",
  "storage-stalled": "Its disk is not responding.",
  removed: "It was removed from the cluster.",
} as const;

export const REFUSALS = {
  voted: "it has already voted for another node in this term.",
  "log-behind": "the candidate is missing entries that may be committed.",
  "leader-alive": "it still has an active leader.",
  "old-term": "that term is over.",
  "unknown-candidate": "it does not recognize that node.",
  rival: "it is also requesting votes.",
  stalled: "its disk is not responding.",
} as const;
