import { capitalized, listed, majorityOf, nodesNamed } from "../words.ts";
import { CLIENT_LATENCY_MS } from "./clients.ts";
import type { SimNode } from "./sim-node.ts";
import { TIMINGS } from "./sim-node.ts";
import type { Script, Simulation } from "./simulation.ts";
import type { SimScenario } from "./stage.ts";
import {
  bootstrap,
  crash,
  elect,
  FORGET_LEADER_MS,
  HALF_WAY_MS,
  ROUND_TRIP_MS,
  settle,
  write,
} from "./stage.ts";

/** The first four lessons. They show elections as the Raft paper describes them, so pre-votes take no time and are not drawn. */

const idsOf = (nodes: readonly SimNode[]): string[] => nodes.map(({ id }) => id);

function candidateOf({ nodes }: Simulation): SimNode | undefined {
  return nodes.find(({ raft }) => raft?.role === "Candidate");
}

function holdersOf({ nodes }: Simulation, command: string): string[] {
  return idsOf(nodes.filter(({ entries }) => entries.some(({ data }) => data === command)));
}

/** Animates a client's request, and then submits it to the node. */
function* request(simulation: Simulation, node: string, command: string): Script {
  simulation.clients.sending(node, command, simulation.now);
  yield CLIENT_LATENCY_MS;
  write(simulation, node, command);
}

export const election: SimScenario = {
  name: "election",
  title: "An election",
  lookFor:
    "With Raft, several computers, called nodes, keep the same data even if some of them fail. They first elect a leader, which decides the order of all writes.",
  section: "Raft paper, section 5.2",
  nodes: 3,
  seed: 20,
  playsUpTo: 4,
  hidesPreVotes: true,
  hidesIndexes: true,
  *script(simulation) {
    // The lesson begins after an election that is not shown, because released links count the time from before it.
    simulation.startAll();
    yield 20;
    yield () => simulation.leader !== undefined;
    yield 20;
    simulation.replaceNodes();
    const waits = simulation.nodes.map(({ deadline }) => `${deadline - simulation.now} ms`);
    yield simulation.scene(
      "Every node starts as a follower.",
      `Each waits for a leader until its ring, a random election timeout, runs out: ${listed(waits)}.`,
      "timers",
      { pace: 1 },
    );
    yield () => candidateOf(simulation) !== undefined;
    const { id, hardState } = candidateOf(simulation)!;
    const others = simulation.nodes.filter((node) => node.id !== id);
    yield HALF_WAY_MS / 2;
    yield simulation.scene(
      `Node ${id} times out first and requests votes.`,
      `It is a candidate for term ${hardState.term} and has voted for itself. A term is a period with at most one leader.`,
      `${id} messages`,
      { pace: 0.09 },
    );
    yield () => others.every(({ hardState }) => hardState.votedFor === id);
    yield HALF_WAY_MS / 2;
    yield simulation.scene(
      `Nodes ${listed(idsOf(others))} vote for node ${id}.`,
      "A node votes once per term, for the first candidate that asks and is not missing data.",
      `${idsOf(others).join(" ")} votes`,
      { lastsMs: 1, pace: 0.06 },
    );
    yield () => simulation.leader !== undefined;
    yield simulation.scene(
      `Node ${id} leads, elected by a majority.`,
      `A candidate needs only ${majorityOf(3)} of the 3 votes. Two majorities always share a node, and that node votes only once, so a term cannot have two leaders. Press Back to see each step again.`,
      `${id} votes`,
    );
    yield* settle(simulation);
    const isHeartbeat = () =>
      simulation.network.packets.some(
        ({ message, fromMs }) => message.from === id && fromMs === simulation.now,
      );
    yield isHeartbeat;
    yield HALF_WAY_MS;
    yield simulation.scene(
      "Heartbeats prevent the next election.",
      `The leader sends each follower a heartbeat every ${TIMINGS.heartbeatMs} ms. Each one resets the election timer, so no follower times out while the leader is up.`,
      "messages timers",
    );
  },
};

export const oneWrite: SimScenario = {
  name: "write",
  title: "A write",
  lookFor:
    "A client sends a write to the leader. Notice that it gets an OK only after a majority has stored the write.",
  section: "Raft paper, section 5.3",
  nodes: 3,
  hidesPreVotes: true,
  *script(simulation) {
    const leader = simulation.node("A");
    yield* bootstrap(simulation);
    yield ROUND_TRIP_MS / 2;
    simulation.clients.sending("A", "SET x=5", simulation.now);
    yield HALF_WAY_MS;
    yield simulation.scene(
      "A client sends x=5 to the leader.",
      "Each node keeps a log: a numbered list of entries. So far the logs have one entry, which lists the members of the cluster.",
      "client #1",
    );
    write(simulation, "A", "SET x=5");
    const index = leader.entries.length;
    yield HALF_WAY_MS;
    yield simulation.scene(
      "Node A appends x=5 and replicates it.",
      "A dashed entry is not committed yet. Only node A has a copy, so the client has to wait.",
      `A#${index} messages`,
      { lastsMs: 1 },
    );
    yield () => holdersOf(simulation, "SET x=5").length === 3;
    yield HALF_WAY_MS / 2;
    yield simulation.scene(
      "Nodes B and C store x=5.",
      "Each follower writes the entry to disk and then responds. The responses are still in flight.",
      `B#${index} C#${index} messages`,
      { lastsMs: 1 },
    );
    yield () => leader.commitIndex === index;
    const confirmed = leader.raft!.view().peers.filter(({ matchIndex }) => matchIndex === index);
    yield simulation.scene(
      "Node A commits x=5.",
      `${capitalized(nodesNamed(confirmed.map(({ id }) => id)))} ${confirmed.length === 1 ? "has" : "have"} responded. Counting the leader, that is ${confirmed.length + 1} of 3 nodes: a majority. A committed entry is drawn solid and will never be replaced.`,
      `A#${index} ${confirmed.map(({ id }) => id).join(" ")}`,
    );
    yield simulation.scene(
      "Only now does the client get an OK.",
      "The OK promises that the write is durable. If any node fails now, another still has x=5.",
      "client",
    );
    yield* settle(simulation);
    yield simulation.scene(
      "The followers learn of the commit.",
      `The leader's next message carried the commit index, ${index}: the log is committed up to that entry. Now every node applies it and sets x to 5.`,
      `#${index}`,
    );
    yield simulation.scene(
      "The leader tracks each follower.",
      `matchIndex is the last entry that the follower is known to have (here ${index}). nextIndex is the next entry to send (here ${index + 1}). Click a node to see its full state.`,
      "indexes",
    );
  },
};

export const leaderCrash: SimScenario = {
  name: "leader-crash",
  title: "The leader crashes",
  lookFor:
    "The leader crashes after a write. Watch the other two nodes elect a new leader without losing that write.",
  section: "Raft paper, sections 5.2 and 5.4.1",
  nodes: 3,
  hidesPreVotes: true,
  hidesIndexes: true,
  *script(simulation) {
    yield* bootstrap(simulation);
    write(simulation, "A", "SET x=5");
    yield* settle(simulation);
    yield CLIENT_LATENCY_MS;
    yield simulation.scene(
      "Node A leads, and x=5 is committed.",
      "The client got an OK. Next, node A crashes.",
      "A #2 client",
      { pace: 2 },
    );
    crash(simulation, "A");
    simulation.clients.all = [];
    simulation.holdsTimeouts = false;
    yield 2 * TIMINGS.heartbeatMs;
    yield simulation.scene(
      "The heartbeats stop.",
      "Nodes B and C are not notified of the crash. Without heartbeats, their election timers run down.",
      "timers",
      { pace: 2 },
    );
    yield () => candidateOf(simulation) !== undefined;
    const { id, hardState } = candidateOf(simulation)!;
    const voter = id === "B" ? "C" : "B";
    yield HALF_WAY_MS;
    yield simulation.scene(
      `Node ${id} requests votes in term ${hardState.term}.`,
      `Node ${id} timed out first. Together, ${nodesNamed([id, voter].sort())} have 2 of the 3 votes, so node A is not needed.`,
      `${id} messages`,
    );
    yield () => simulation.leader !== undefined;
    yield simulation.scene(
      `Node ${id} wins and still has x=5.`,
      "This is by design. A node votes only for a candidate whose log is at least as up to date as its own, so a node missing a committed entry cannot win.",
      `${id}#2 ${voter}#2 votes`,
    );
    yield* request(simulation, id, "SET y=10");
    yield* settle(simulation);
    yield simulation.scene(
      "Two of three nodes are enough.",
      `Node ${id} has committed y=10 with node ${voter}. The no-op is an entry without a command: every new leader begins its term with one.`,
      `${id}#4 ${voter}#4 client`,
    );
    simulation.act({ type: "start", node: "A" });
    yield* settle(simulation);
    yield simulation.scene(
      "Node A returns as a follower.",
      `Node A learned that term ${hardState.term} had begun, and node ${id} sent it the two entries that it had missed.`,
      "A A#3 A#4",
    );
  },
};

export const twoAgainstThree: SimScenario = {
  name: "two-against-three",
  title: "Two against three",
  lookFor:
    "Five nodes are split by a partition, and a client writes to each side. Notice that only the majority side can commit.",
  section: "Raft paper, sections 5.2 and 5.3",
  nodes: 5,
  hidesPreVotes: true,
  hidesIndexes: true,
  *script(simulation) {
    yield* bootstrap(simulation);
    yield ROUND_TRIP_MS / 2;
    simulation.act({ type: "partition", groups: ["AE", "BCD"] });
    yield simulation.scene(
      "The network splits.",
      "Messages cannot cross the partition. Nodes A and E are on one side, and nodes B, C and D on the other. To each side, the other appears to have crashed.",
      "A E",
    );
    yield* request(simulation, "A", "SET x=1");
    yield ROUND_TRIP_MS;
    yield simulation.scene(
      "The old leader cannot commit x=1.",
      `Only ${nodesNamed(holdersOf(simulation, "SET x=1"))} have x=1. A majority of 5 nodes is ${majorityOf(5)}, so the entry stays uncommitted and the client keeps waiting.`,
      "A#2 E#2 client",
      { pace: 2 },
    );
    yield FORGET_LEADER_MS;
    yield* elect(simulation, "B");
    const { term } = simulation.node("B").hardState;
    yield simulation.scene(
      `Node B is elected for term ${term}.`,
      "Its side stopped receiving heartbeats and had enough votes. Node A has stepped down because it could not reach a majority.",
      "B C D votes",
    );
    yield* request(simulation, "B", "SET x=2");
    yield () => ["B", "C", "D"].every((id) => simulation.node(id).commitIndex === 3);
    yield simulation.scene(
      "Node B commits x=2.",
      `Nodes ${listed(holdersOf(simulation, "SET x=2"))} have x=2, so the second client gets an OK.`,
      "B#3 C#3 D#3 client",
    );
    yield simulation.scene(
      "This is why a write needs a majority.",
      "If two nodes were enough, both sides would have returned OK, and the logs would differ at index 2 forever. But only one side can have a majority.",
      "#2",
    );
    simulation.act({ type: "partition", groups: [] });
    yield* settle(simulation);
    yield simulation.scene(
      "The network heals, and x=1 is dropped.",
      `Nodes A and E follow the leader of the newer term ${term}. They replaced x=1, which was never committed, with the leader's entries.`,
      "A#2 E#2",
    );
    yield simulation.scene(
      "No promise was broken.",
      "The client that wrote x=1 never got an OK. Without a response, the outcome of the write is unknown. The client has to read the key or retry.",
      "client",
    );
  },
};
