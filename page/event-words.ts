import { majorityOf, nodesNamed } from "./words.ts";

/** The sentences that the web UI and the simulator share. */

export const NO_LEADER = {
  title: "No leader.",
  text: "The followers hear no heartbeat. The first whose election timeout runs out asks for votes.",
} as const;

export function candidateText(term: number, voters: number): string {
  return `The leader of term ${term} needs ${majorityOf(voters)} of ${voters} votes. A candidate votes for itself.`;
}

/** `voters` are the winner and the nodes that voted for it. The winner alone means that the others are not known. */
export function votesText(voters: readonly string[]): string {
  return `the votes of ${voters.length > 1 ? nodesNamed(voters.toSorted()) : "a majority"}`;
}

export function leaderText(term: number, voters: readonly string[]): string {
  return `The leader won term ${term} with ${votesText(voters)}. It puts all writes in order.`;
}

/** Why a node became a candidate. */
export const CANDIDACIES = {
  timeout: "its election timeout ran out without a heartbeat.",
  "peer-lost": "the leader's port refuses connections, so there is no need to wait for a timeout.",
  transfer: "the leader transfers its leadership.",
  wake: "it found no leader after the quiet time.",
  founding: "all nodes of the new cluster have answered, so there is no need to wait for a timeout.",
} as const;

export const STEPS_DOWN = {
  "higher-term": "It has heard of a newer term.",
  "no-quorum": "No majority has answered its heartbeats for an election timeout.",
  "storage-stalled": "Its disk does not answer.",
  removed: "It was removed from the cluster.",
} as const;

export const REFUSALS = {
  voted: "its one vote of this term went to another node.",
  "log-behind": "the candidate lacks entries that may be committed.",
  "leader-alive": "it still hears a leader.",
  "old-term": "that term is over.",
  "unknown-candidate": "it does not know that node.",
  rival: "it asks for votes itself.",
  stalled: "its disk does not answer.",
} as const;
