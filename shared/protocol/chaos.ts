/**
 * Faults that a user can inject if RAFT_CHAOS allows it. `stop` crashes a node and keeps it down until `start`. After
 * `crash` the node restarts by itself. `cut` partitions the node from all others until `reconnect`. Each action may be
 * repeated.
 */
export const CHAOS_ACTIONS = ["stop", "start", "crash", "cut", "reconnect"] as const;

export type ChaosAction = (typeof CHAOS_ACTIONS)[number];

/** The answer to GET /chaos. */
export interface ChaosState {
  readonly stopped: boolean;
  readonly cut: boolean;
}
