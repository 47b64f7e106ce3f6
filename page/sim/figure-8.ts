import type { Script, Simulation } from "./simulation.ts";
import { countedIndex } from "./simulation.ts";
import type { SimScenario } from "./stage.ts";
import {
  bootstrap,
  carries,
  crash,
  elect,
  FORGET_LEADER_MS,
  HALF_WAY_MS,
  ROUND_TRIP_MS,
  settle,
  write,
} from "./stage.ts";

/** Figure 8 of the paper, with its terms and indexes. */

const SECTION = "Raft paper, section 5.4.2 and Figure 8";

/** Plays from the start until A knows that a majority has the entry of term 2. */
function* toMajority(simulation: Simulation): Script {
  for (const node of simulation.nodes) {
    node.hardState = { term: 1, votedFor: null };
    // Figure 8 needs an entry of an old term to reach a follower without the new leader's no-op entry. Normally both travel
    // in one message, so allow only one entry per message. A real cluster splits messages like that after a long backlog.
    node.maxMessageEntries = 1;
  }
  yield* bootstrap(simulation);
  yield simulation.scene(
    "Is a majority enough?",
    "The letters in this lesson are those of Figure 8 in the Raft paper. Node A is about to receive x=1. Once a majority stores x=1, can the leader return OK? Not always.",
    "A",
  );
  simulation.loses = (message) => carries(message, 2) && message.to !== "B";
  write(simulation, "A", "SET x=1");
  yield ROUND_TRIP_MS;
  yield simulation.scene(
    "(a) x=1 reaches only node B.",
    "The network dropped the other messages. Two of five nodes are not a majority, so x=1 is not committed. Next, node A crashes.",
    "A#2 B#2",
    { pace: 2 },
  );
  crash(simulation, "A");
  simulation.loses = (message) => message.type === "AppendEntries";
  yield FORGET_LEADER_MS;
  yield* elect(simulation, "E");
  crash(simulation, "E");
  yield simulation.scene(
    "(b) Node E adds a conflicting entry.",
    "Nodes C and D elected node E for term 3. Like every new leader, node E appended a no-op, at index 2. It crashed before replicating that entry.",
    "E#2 votes",
  );
  simulation.loses = (message) => carries(message, 3) || (carries(message, 2) && message.to === "D");
  simulation.act({ type: "start", node: "A" });
  yield ROUND_TRIP_MS;
  yield* elect(simulation, "A");
  yield simulation.scene(
    "(c) Node A returns and wins term 4.",
    "The network drops the new no-op at index 3. Next, node A sends the old x=1 to node C. Entries keep their original term, so x=1 is still from term 2.",
    "A#2 A#3 messages",
  );
  yield () => countedIndex(simulation.node("A")) === 2;
  yield HALF_WAY_MS;
}

/** Plays part (d) of Figure 8: node A crashes, and node E wins the election. */
function* overwrite(simulation: Simulation): Script {
  crash(simulation, "A");
  simulation.act({ type: "start", node: "E" });
  simulation.loses = null;
  yield FORGET_LEADER_MS;
  yield* elect(simulation, "E");
  yield simulation.scene(
    "(d) Node E wins without x=1.",
    "Node A crashed, and node E came back. Nodes B and C have x=1, but voted for node E, which does not.",
    "E votes",
    { lastsMs: 10 },
  );
  yield simulation.scene(
    "(d) The winner's log looked newer.",
    "Voters compare last entries, and the later term wins. Node E's log ended in term 3, while those of nodes B and C ended in term 2. Log length only breaks ties.",
    "E#2 B#2 C#2",
    { lastsMs: 10 },
  );
  yield* settle(simulation);
}

export const withoutRule: SimScenario = {
  name: "figure-8-without-rule",
  title: "Figure 8 without the rule",
  lookFor:
    "Raft lets a leader count replicas only for entries from its own term, but this lesson breaks that rule. Watch x=1 get committed and then vanish.",
  section: SECTION,
  nodes: 5,
  hidesIndexes: true,
  *script(simulation) {
    simulation.commitsByCount = true;
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) Node A commits by counting.",
      "A majority stores x=1, an entry from an earlier term. Raft forbids committing it now, but that rule is disabled here. The client, which has retried, gets an OK.",
      "A#2 B#2 C#2 client",
      { pace: 2 },
    );
    yield* overwrite(simulation);
    yield simulation.scene(
      "(d) A committed write is gone.",
      "Node E replaced x=1 on nodes B and C. The last copy is on node A, which is down. The client got an OK, but a majority did not protect an entry from an old term.",
      "B#2 C#2 client",
    );
  },
};

export const withRule: SimScenario = {
  name: "figure-8",
  title: "Figure 8 with the rule",
  lookFor:
    "A leader commits by counting replicas only if the entry is from its own term. Watch x=1 reach a majority, stay uncommitted, and be safely replaced.",
  section: SECTION,
  nodes: 5,
  hidesIndexes: true,
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) Node A sees three copies but waits.",
      "The rule: a leader counts replicas only for entries from its own term. This is term 4 and x=1 is from term 2, so it stays uncommitted and the client waits.",
      "A#2 B#2 C#2 client",
      { pace: 2 },
    );
    yield* overwrite(simulation);
    yield simulation.scene(
      "(d) x=1 is gone, and no promise is broken.",
      "Node E replaced x=1 on nodes B and C, but the client never got an OK. The outcome of the write is unknown, so the client has to read the key or retry.",
      "B#2 C#2 client",
    );
  },
};

export const committedWithOwn: SimScenario = {
  name: "figure-8-commit",
  title: "Figure 8: a safe commit",
  lookFor:
    "This time, the leader's entry from term 4 also reaches a majority. Watch that entry commit x=1 and keep node E from being elected.",
  section: `${SECTION} (e)`,
  nodes: 5,
  hidesIndexes: true,
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) This time node A stays up.",
      "As before, x=1 has three copies, but it is from term 2 and uncommitted. Next, the network delivers the no-op from term 4 to nodes B and C.",
      "A#2 B#2 C#2",
    );
    simulation.loses = (message) =>
      message.type === "AppendEntries" && message.entries.length > 0 && message.to === "D";
    yield () => ["A", "B", "C"].every((id) => simulation.node(id).commitIndex === 3);
    yield simulation.scene(
      "(e) The no-op commits both.",
      "A majority stores an entry from the leader's own term, 4. That commits all earlier entries too, and the client gets an OK. Next, node A crashes and node E tries again.",
      "A#3 B#3 C#3 client",
      { pace: 2 },
    );
    crash(simulation, "A");
    simulation.act({ type: "start", node: "E" });
    simulation.loses = null;
    yield FORGET_LEADER_MS;
    for (let attempt = 0; attempt < 2; attempt++) {
      simulation.node("E").timeOut(simulation.now);
      yield ROUND_TRIP_MS;
    }
    yield simulation.scene(
      "(e) Node E can no longer win.",
      "Node E asked for pre-votes, but its log ends in term 3. The logs of nodes B and C end in term 4, so both refused. Every majority includes node A, B or C.",
      "E#2 B#3 C#3",
      { lastsMs: 10 },
    );
    yield simulation.scene(
      "(e) This is why the rule exists.",
      "Conflicting entries are all from earlier terms. Once a majority stores an entry from the leader's term, it outranks them in every later election.",
      "A#3 B#3 C#3",
      { lastsMs: 10 },
    );
    yield* elect(simulation, "B");
    yield* settle(simulation);
    yield simulation.scene(
      "(e) x=1 is safe.",
      "Only a node with x=1 could be elected. Node B won and replaced the conflicting entry on node E.",
      "#2",
    );
  },
};
