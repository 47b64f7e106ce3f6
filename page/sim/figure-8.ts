import type { Script, Simulation } from "./simulation.ts";
import { countedIndex } from "./simulation.ts";
import type { SimScenario } from "./stage.ts";
import {
  carries,
  crash,
  elect,
  FORGET_LEADER_MS,
  found,
  HALF_WAY_MS,
  ROUND_TRIP_MS,
  settle,
  write,
} from "./stage.ts";

/** Figure 8 of the paper, with its terms and indexes. */

const ALIASES = ["S1", "S2", "S3", "S4", "S5"];
const SECTION = "Raft paper, section 5.4.2 and Figure 8";

/** Plays from the start until A knows that a majority has the entry of term 2. */
function* toMajority(simulation: Simulation): Script {
  for (const node of simulation.nodes) {
    node.hardState = { term: 1, votedFor: null };
    // Figure 8 needs an entry of an old term to reach a follower without the new leader's no-op entry. Normally both travel
    // in one message, so allow only one entry per message. A real cluster splits messages like that after a long backlog.
    node.maxMessageEntries = 1;
  }
  yield* found(simulation);
  yield simulation.scene(
    "Is a majority enough?",
    "A to E are S1 to S5 in Figure 8 of the Raft paper, whose steps are (a) to (e). A is about to get x=1. Once a majority stores x=1, may the leader say OK? Not always.",
    "A",
  );
  simulation.loses = (message) => carries(message, 2) && message.to !== "B";
  write(simulation, "A", "SET x=1");
  yield ROUND_TRIP_MS;
  yield simulation.scene(
    "(a) x=1 reaches only B (S2).",
    "The network has lost the other copies. Two nodes of five are no majority, so x=1 is not committed. Next, A (S1) crashes.",
    "A#2 B#2",
    { pace: 2 },
  );
  crash(simulation, "A");
  simulation.loses = (message) => message.type === "AppendEntries";
  yield FORGET_LEADER_MS;
  yield* elect(simulation, "E");
  crash(simulation, "E");
  yield simulation.scene(
    "(b) E (S5) leaves a rival entry.",
    "C and D elected E for term 3. Like every new leader it appended a no-op, at index 2. It crashed before another node got a copy.",
    "E#2 votes",
  );
  simulation.loses = (message) => carries(message, 3) || (carries(message, 2) && message.to === "D");
  simulation.act({ type: "start", node: "A" });
  yield ROUND_TRIP_MS;
  yield* elect(simulation, "A");
  yield simulation.scene(
    "(c) A (S1) is back, and leads term 4.",
    "It appended its no-op at index 3, which the network loses. Next, it sends the old x=1 to C (S3). A copy keeps its term: x=1 stays an entry of term 2.",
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
    "(d) E (S5) wins without x=1.",
    "A crashed, and E came back. B and C voted for E, although they have x=1 and E does not.",
    "E votes",
    { lastsMs: 10 },
  );
  yield simulation.scene(
    "(d) E's log looked newer.",
    "Voters compare last entries, and the later term wins. E's log ended in term 3, and those of B and C in term 2. Length counts only within one term.",
    "E#2 B#2 C#2",
    { lastsMs: 10 },
  );
  yield* settle(simulation);
}

export const withoutRule: SimScenario = {
  name: "figure-8-without-rule",
  title: "Figure 8 without the rule",
  lookFor:
    "Raft lets a leader count copies only for entries of its own term, and here that rule is broken. Watch x=1 become committed, and then vanish.",
  section: SECTION,
  nodes: 5,
  aliases: ALIASES,
  hidesIndexes: true,
  *script(simulation) {
    simulation.commitsByCount = true;
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) A counts three copies, and commits.",
      "A majority stores x=1, an entry of an earlier term. Raft has a rule against committing it now, which is switched off here. The client, which has asked A again, gets OK.",
      "A#2 B#2 C#2 client",
      { pace: 2 },
    );
    yield* overwrite(simulation);
    yield simulation.scene(
      "(d) A committed write is gone.",
      "E replaced x=1 at B and C. Only A still has it, and A is down. The client had its OK, but a majority of copies did not protect an entry of an old term.",
      "B#2 C#2 client",
    );
  },
};

export const withRule: SimScenario = {
  name: "figure-8",
  title: "Figure 8 with the rule",
  lookFor:
    "A leader commits by counting copies only if the entry is of its own term. Watch x=1 reach a majority, stay uncommitted, and be replaced without harm.",
  section: SECTION,
  nodes: 5,
  aliases: ALIASES,
  hidesIndexes: true,
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) A sees three copies, and waits.",
      "The rule: a leader counts copies only for entries of its own term. x=1 is of term 2, and A leads term 4. So x=1 stays dashed, and the client gets no OK.",
      "A#2 B#2 C#2 client",
      { pace: 2 },
    );
    yield* overwrite(simulation);
    yield simulation.scene(
      "(d) x=1 is gone, and no promise is broken.",
      "E replaced x=1 at B and C. But the client never got OK. It cannot know whether its write took effect, so it has to ask, or to send it again.",
      "B#2 C#2 client",
    );
  },
};

export const committedWithOwn: SimScenario = {
  name: "figure-8-commit",
  title: "Figure 8: a safe commit",
  lookFor:
    "The same start, but in the end A's entry of term 4 reaches a majority too. Watch it commit x=1 along with it, and keep E from being elected.",
  section: `${SECTION} (e)`,
  nodes: 5,
  aliases: ALIASES,
  hidesIndexes: true,
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.scene(
      "(c) A sees three copies, and stays up.",
      "As before, x=1 is of term 2, so A does not commit it. But this time A runs a little longer. Next, the network lets its no-op of term 4 through to B and C.",
      "A#2 B#2 C#2",
    );
    simulation.loses = (message) =>
      message.type === "AppendEntries" && message.entries.length > 0 && message.to === "D";
    yield () => ["A", "B", "C"].every((id) => simulation.node(id).commitIndex === 3);
    yield simulation.scene(
      "(e) The no-op commits both.",
      "A majority stores an entry of A's own term 4. A commits it, and with it everything before it. Only now does the client get OK. Next, A crashes and E tries again.",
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
      "(e) E (S5) cannot win any more.",
      "E has asked for votes. Its last entry is of term 3, and those of B and C are of term 4, so both said no. Every majority includes A, B or C.",
      "E#2 B#3 C#3",
      { lastsMs: 10 },
    );
    yield simulation.scene(
      "(e) That is the reason for the rule.",
      "Rival entries are all from earlier terms. An entry of the leader's own term on a majority beats each of them in every later election.",
      "A#3 B#3 C#3",
      { lastsMs: 10 },
    );
    yield* elect(simulation, "B");
    yield* settle(simulation);
    yield simulation.scene(
      "(e) x=1 is safe.",
      "Only a node with x=1 could be elected. B was, and it replaced E's rival entry.",
      "#2",
    );
  },
};
