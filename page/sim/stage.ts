import type { Message } from "../../shared/raft/types.ts";
import { TIMINGS } from "./sim-node.ts";
import type { Script, Simulation } from "./simulation.ts";

/** Building blocks for scenario scripts. They do only what a network, a clock or a user could do. */

export interface SimScenario {
  /** The scenario's name in a link. */
  readonly name: string;
  readonly title: string;
  /** Two sentences that tell the user what to watch for. */
  readonly lookFor: string;
  readonly section: string;
  readonly nodes: number;
  /** The random seed. Defaults to 1. */
  readonly seed?: number;
  /** The lesson begins by itself, and first pauses at the scene with this number. */
  readonly playsUpTo?: number;
  readonly hidesPreVotes?: boolean;
  /** Hides nextIndex and matchIndex. */
  readonly hidesIndexes?: boolean;
  readonly script: (simulation: Simulation) => Script;
}

/** The time until the followers of a lost leader no longer count it as alive, and would vote for another node. */
export const FORGET_LEADER_MS = TIMINGS.electionTimeoutMinMs;
/** An upper bound on the time for a request and its response. */
export const ROUND_TRIP_MS = 100;

/** A wait that lets new messages spread out, because at first they overlap in the picture. */
export const HALF_WAY_MS = 20;

/**
 * Starts all nodes, and bootstraps the cluster with node A as leader. Afterwards, election timeouts expire only when the
 * script triggers them.
 */
export function* bootstrap(simulation: Simulation): Script {
  simulation.holdsTimeouts = true;
  simulation.startAll();
  yield* elect(simulation, "A");
  yield* settle(simulation);
}

/**
 * Expires a node's election timeout until the node is leader. Several attempts may be needed, because the node may first
 * have to learn the newest term.
 */
export function* elect(simulation: Simulation, id: string): Script {
  const node = simulation.node(id);
  while (node.raft?.role !== "Leader") {
    const { term } = node.hardState;
    node.timeOut(simulation.now);
    yield ROUND_TRIP_MS;
    if (node.hardState.term > term && node.hardState.votedFor === id)
      yield () => node.raft?.role === "Leader";
  }
  yield HALF_WAY_MS;
}

/** Waits until all connected nodes have committed the leader's log. */
export function* settle(simulation: Simulation): Script {
  const connected = () => simulation.nodes.filter(({ raft, isCutOff }) => raft !== null && !isCutOff);
  yield () => connected().every(({ commitIndex }) => commitIndex === simulation.leader?.entries.length);
}

export function carries(message: Message, index: number): boolean {
  return message.type === "AppendEntries" && message.entries.some((entry) => entry.index === index);
}

/** Crashes a node, and drops the messages that it has in flight. */
export function crash(simulation: Simulation, node: string): void {
  simulation.act({ type: "stop", node });
  simulation.network.lose(({ from }) => from === node);
}

export function write(simulation: Simulation, node: string, command: string): void {
  simulation.act({ type: "send", node, command });
}
