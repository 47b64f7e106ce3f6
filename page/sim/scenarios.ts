import type { Entry } from "../../shared/raft/types.ts";
import { nodesNamed } from "../words.ts";
import { election, leaderCrash, oneWrite, twoAgainstThree } from "./basics.ts";
import { committedWithOwn, withoutRule, withRule } from "./figure-8.ts";
import type { Packet } from "./network.ts";
import type { SimScenario } from "./stage.ts";
import { bootstrap, crash, elect, FORGET_LEADER_MS, ROUND_TRIP_MS, settle, write } from "./stage.ts";

const splitVote: SimScenario = {
  name: "split-vote",
  title: "A split vote",
  lookFor:
    "Two nodes become candidates at the same time, and each gets half of the votes. Watch the term end without a leader, and random timeouts break the tie.",
  section: "Raft paper, section 5.2",
  nodes: 5,
  hidesIndexes: true,
  *script(simulation) {
    const { network } = simulation;
    yield* bootstrap(simulation);
    yield simulation.scene(
      "The leader is about to crash.",
      "Four nodes will be left, and a leader needs three votes. Nodes B and E will time out simultaneously.",
      "A",
      { pace: 2 },
    );
    crash(simulation, "A");
    yield FORGET_LEADER_MS + ROUND_TRIP_MS;
    for (const id of "BE") simulation.node(id).timeOut(simulation.now);
    // Delay each candidate's RequestVote to the more distant voter, so that the votes split.
    const delayed = new Set<Packet>();
    const isFar = ({ message }: Packet) =>
      message.type === "RequestVote" && !message.preVote && ["BD", "EC"].includes(message.from + message.to);
    const next = () => network.packets.find((packet) => isFar(packet) && !delayed.has(packet));
    while (delayed.size < 2) {
      yield () => next() !== undefined;
      network.delay(next()!, simulation.now, 40);
      delayed.add(next()!);
    }
    yield 1.5 * ROUND_TRIP_MS;
    yield simulation.scene(
      "Two votes each, and no leader.",
      "Node C voted for node B, and node D for node E. Three votes are needed, so term 2 will not have a leader. The nodes wait for their next timeouts.",
      "B E votes",
      { pace: 2 },
    );
    simulation.holdsTimeouts = false;
    const [first, second] = simulation.nodes.toSorted((a, b) => a.deadline - b.deadline);
    const lead = `Node ${first!.id} timed out first, ${second!.deadline - first!.deadline} ms before node ${second!.id}.`;
    yield () => simulation.leader !== undefined;
    yield simulation.scene(
      `Node ${simulation.leader!.id} wins term ${simulation.leader!.hardState.term}.`,
      `${lead} Timeouts are random, so one node is usually ahead, and a second split is unlikely.`,
      `${simulation.leader!.id} votes`,
    );
  },
};

/** The terms of the entries in the paper's Figure 7: the leader, then (a) to (f). */
const FIGURE_7 = ["1114455666", "111445566", "1114", "11144556666", "111445566677", "1114444", "11122233333"];

const figure7: SimScenario = {
  name: "figure-7",
  title: "Figure 7: logs that differ",
  lookFor:
    "A new leader finds followers with missing entries, extra entries, or both. Watch the leader search backward for the last matching entry and overwrite the rest.",
  section: "Raft paper, section 5.3 and Figure 7",
  nodes: 7,
  *script(simulation) {
    for (const [at, node] of simulation.nodes.entries()) {
      node.hardState = { term: 7, votedFor: null };
      node.commitIndex = 3;
      node.entries = [...FIGURE_7[at]!].map((digit, position): Entry => {
        const entry = { index: position + 1, term: Number(digit), size: 64 };
        const key = "abcdefghijkl"[position];
        return position === 0
          ? { ...entry, kind: "configuration", configuration: simulation.initialMembers }
          : { ...entry, kind: "command", data: `${key}=${digit}` };
      });
    }
    simulation.chronicle.nameOf = ({ index }) => `#${index}`;
    simulation.holdsTimeouts = true;
    simulation.startAll();
    yield simulation.scene(
      "Seven logs after many crashes.",
      "These are the logs from the paper's Figure 7, in the same order. Compared with node A, nodes B and C lack entries, and nodes D and E have extra ones.",
      "B C D#11 E#11 E#12",
      { lastsMs: 10 },
    );
    yield simulation.scene(
      "Two logs conflict with node A's log.",
      "Nodes F and G have entries from leaders that were deposed before they could commit them. Next, node A times out.",
      "F#6 F#7 G#4 G#5 G#6 G#7 G#8 G#9 G#10 G#11",
      { lastsMs: 10 },
    );
    yield* elect(simulation, "A");
    const voters = simulation.nodes.filter(({ hardState }) => hardState.votedFor === "A").map(({ id }) => id);
    yield simulation.scene(
      "Node A wins term 8.",
      `Nodes D and E refused because their logs are ahead, but ${nodesNamed(voters)} voted for node A. It won as soon as it had four of these votes, a majority.`,
      "A votes",
      { lastsMs: 10 },
    );
    yield simulation.scene(
      "The leader looks for a match.",
      "Each AppendEntries identifies the preceding entry. A follower without that entry rejects the request, and the leader lowers its nextIndex. Watch the triangles in the logs.",
      "indexes messages",
      { lastsMs: 10 },
    );
    yield* settle(simulation);
    yield simulation.scene(
      "All logs match the leader's.",
      "Each follower dropped its conflicting entries and copied the leader's. The leader appended its no-op, #11, and removed nothing.",
      "#11",
    );
  },
};

const partitionedLeader: SimScenario = {
  name: "partitioned-leader",
  title: "A partitioned leader",
  lookFor:
    "The leader is cut off and accepts a write while the others elect a new one. Watch which side can commit and what happens to that write.",
  section: "Raft paper, sections 5.2 and 5.3",
  nodes: 3,
  *script(simulation) {
    yield* bootstrap(simulation);
    write(simulation, "A", "SET x=5");
    yield* settle(simulation);
    yield simulation.scene(
      "The cluster is healthy.",
      "Node A leads, and x=5 is committed. Next, node A is cut off and receives another write.",
      "A #2",
    );
    simulation.act({ type: "cut", node: "A" });
    write(simulation, "A", "SET lost=1");
    yield ROUND_TRIP_MS;
    yield simulation.scene(
      "Node A cannot replicate a write.",
      "The leader has not noticed the partition yet. One copy out of three is not a majority, so the client keeps waiting.",
      "A#3 client",
      { pace: 2 },
    );
    yield FORGET_LEADER_MS;
    yield* elect(simulation, "B");
    write(simulation, "B", "SET kept=2");
    yield* settle(simulation);
    yield simulation.scene(
      "The majority keeps working.",
      "Nodes B and C elected node B and committed kept=2. Node A has stepped down because it lost its majority. Next, the partition heals.",
      "B#4 C#4",
    );
    simulation.act({ type: "reconnect", node: "A" });
    yield* settle(simulation);
    yield simulation.scene(
      "Node A drops its write.",
      "Node A saw the higher term and replaced lost=1 with the new leader's entries. That write was never acknowledged.",
      "A#3 A#4",
    );
  },
};

const preVote: SimScenario = {
  name: "pre-vote",
  title: "Pre-vote",
  lookFor:
    "A follower is cut off and times out repeatedly. Notice that its term stays the same, so it does not disrupt the leader when it rejoins.",
  section: "Ongaro's thesis, section 9.6; it extends section 5.2 of the Raft paper",
  nodes: 3,
  hidesIndexes: true,
  *script(simulation) {
    const follower = simulation.node("C");
    yield* bootstrap(simulation);
    yield simulation.scene(
      "A timeout can disrupt a healthy leader.",
      "In the paper, a follower that is cut off increments its term at every timeout. When it rejoins, that term deposes the leader. Next, node C is cut off.",
      "C",
      { pace: 3 },
    );
    simulation.act({ type: "cut", node: "C" });
    for (let timeouts = 0; timeouts < 2; timeouts++) {
      yield follower.deadline - simulation.now;
      follower.timeOut(simulation.now);
    }
    yield ROUND_TRIP_MS / 4;
    yield simulation.scene(
      "Node C gets no pre-vote responses.",
      "Raft Lite, like etcd, holds a pre-vote to check that a node could win an election. Node C has timed out twice without winning one, so it is still in term 1.",
      "C messages",
    );
    yield ROUND_TRIP_MS;
    simulation.act({ type: "reconnect", node: "C" });
    follower.timeOut(simulation.now);
    yield 3 * ROUND_TRIP_MS;
    yield simulation.scene(
      "Node A remains the leader.",
      "Node C came back and tried again. Nodes A and B refused because the leader is still active. Then a heartbeat reached node C. There was no election.",
      "A",
    );
  },
};

const replacement: SimScenario = {
  name: "replace-member",
  title: "A member is replaced",
  lookFor:
    "A node fails permanently, and a new one replaces it. Watch the new node catch up as a learner before the voters change one at a time.",
  section: "Raft paper, section 6; one change at a time as in Ongaro's thesis, sections 4.1 and 4.2",
  nodes: 3,
  *script(simulation) {
    const leader = simulation.node("A");
    const voters = () => leader.raft?.committedConfiguration?.slots.map(({ id }) => id).join("");
    yield* bootstrap(simulation);
    write(simulation, "A", "SET x=5");
    yield* settle(simulation);
    crash(simulation, "C");
    yield 6 * FORGET_LEADER_MS;
    simulation.addNode("D");
    yield simulation.scene(
      "Node C is permanently gone.",
      "One more failure would stop the cluster. Node D is a new machine with an empty disk. The list of voters is itself a log entry.",
      "C D",
    );
    simulation.act({ type: "start", node: "D" });
    leader.step(
      { type: "join", learner: { id: "D", storeId: "D", address: "D", replaces: "C" } },
      simulation.now,
    );
    yield () => simulation.node("D").commitIndex >= 3;
    yield simulation.scene(
      "Node D joins as a learner.",
      "A learner receives the log but cannot vote yet. A voter that is far behind would hold up commits.",
      "D D#3",
    );
    yield () => voters() === "AB";
    yield simulation.scene(
      "Node C is removed.",
      "The dead node is removed first. With four voters, one of them dead, a write would need all three live nodes.",
      "C A#4",
    );
    yield () => voters() === "ABD";
    yield* settle(simulation);
    yield simulation.scene(
      "Node D becomes a voter.",
      "Each entry changed only one voter, so the old and new majorities always overlapped and there could never be two leaders.",
      "D A#5",
    );
  },
};

/** All lessons, in teaching order. Pre-vote comes directly after the basics, because all later lessons show pre-vote messages. */
export const SCENARIOS: readonly SimScenario[] = [
  election,
  oneWrite,
  leaderCrash,
  twoAgainstThree,
  preVote,
  splitVote,
  figure7,
  withoutRule,
  withRule,
  committedWithOwn,
  partitionedLeader,
  replacement,
];
