/** Sentence endings that explain why a node became a candidate. */

export const CANDIDACIES = {
  timeout: "its election timeout ran out without a heartbeat.",
  "peer-lost": "the leader's port refuses connections, so it does not wait for its election timeout.",
  transfer: "the leader hands over to it.",
  wake: "it found no leader after the quiet time.",
  founding: "all nodes of the new cluster have answered, so it does not wait for its election timeout.",
} as const;

export const STEPS_DOWN = {
  "higher-term": "It has heard of a newer term.",
  "no-quorum": "No majority has answered its heartbeats for an election timeout.",
  "storage-stalled": "Its disk does not answer.",
  removed: "It was removed from the cluster.",
} as const;

export const REFUSALS = {
  voted: "it has given its one vote of this term to another node.",
  "log-behind": "the candidate lacks entries that may be committed.",
  "leader-alive": "it still hears a leader.",
  "old-term": "that term is over.",
  "unknown-candidate": "it does not know that node.",
  rival: "it asks for votes itself.",
  stalled: "its disk does not answer.",
} as const;
