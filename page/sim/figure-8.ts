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

/** Figure 8 of the paper, with its terms and indexes. A to E are its S1 to S5. */

const SECTION = "Raft paper, section 5.4.2 and Figure 8";

/** From the start to the moment at which A knows a majority to have the entry of term 2. */
function* toMajority(simulation: Simulation): Script {
  for (const node of simulation.nodes) {
    node.hardState = { term: 1, votedFor: null };
    // An old entry can then arrive without the leader's no-op behind it, as it does after a long backlog.
    node.maxMessageEntries = 1;
  }
  yield* found(simulation);
  yield simulation.chapter(
    "Is a majority enough?",
    "A leads term 2. Entry 1 only lists the members. A client is about to write x=1: follow index 2 in the logs below. Once a majority stores x=1, may the leader tell the client OK? Raft has a rule that says: not always.",
  );
  simulation.loses = (message) => carries(message, 2) && message.to !== "B";
  write(simulation, "A", "SET x=1");
  yield ROUND_TRIP_MS;
  yield simulation.chapter(
    "x=1 reaches only B.",
    "The network loses the other copies. Two nodes of five are no majority, so x=1 is not committed. Next, A crashes.",
  );
  crash(simulation, "A");
  simulation.loses = (message) => message.type === "AppendEntries";
  yield FORGET_LEADER_MS;
  yield* elect(simulation, "E");
  crash(simulation, "E");
  yield simulation.chapter(
    "E leaves a rival entry.",
    "C and D elected E for term 3. A new leader appends a no-op, an entry without a command, and E put its own at index 2. It crashed before anyone got a copy. So E's log ends in term 3, which is later than the term 2 of x=1.",
  );
  simulation.loses = (message) => carries(message, 3) || (carries(message, 2) && message.to === "D");
  simulation.act({ type: "start", node: "A" });
  yield ROUND_TRIP_MS;
  yield* elect(simulation, "A");
  yield simulation.chapter(
    "A is back, and leads term 4.",
    "It appended its no-op at index 3. It sends entries one by one here, and for now the network loses that one. Watch the old x=1 reach C. A copy keeps its term: x=1 stays an entry of term 2.",
  );
  yield () => countedIndex(simulation.node("A")) === 2;
  yield HALF_WAY_MS;
}

/** A crashes, and E wins. */
function* overwrite(simulation: Simulation): Script {
  crash(simulation, "A");
  simulation.act({ type: "start", node: "E" });
  simulation.loses = null;
  yield FORGET_LEADER_MS;
  yield* elect(simulation, "E");
  yield simulation.chapter(
    "E wins without x=1.",
    "A crashed, and E came back. Voters compare last entries: the later term wins, and only in the same term the longer log. E's log ended in term 3, and those of B and C in term 2. So they voted for E, although they had x=1.",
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
  *script(simulation) {
    simulation.commitsByCount = true;
    yield* toMajority(simulation);
    yield simulation.chapter(
      "A counts three copies, and commits.",
      "A, B and C store x=1, a majority. Without the rule that is enough: A commits x=1, and the client gets OK. But E, which is down, still has its rival entry of term 3.",
    );
    yield* overwrite(simulation);
    yield simulation.chapter(
      "A committed write is gone.",
      "A leader's log overrules all others, so E replaced x=1 at B and C. The client had its OK. Copies on a majority did not protect an entry of an old term. The next scenario shows the same run with Raft's rule.",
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
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.chapter(
      "A counts three copies, and waits.",
      "A, B and C store x=1, a majority. But x=1 is of term 2, and A leads term 4. The rule: a leader counts copies only for entries of its own term. So x=1 stays dashed, and the client gets no OK.",
    );
    yield* overwrite(simulation);
    yield simulation.chapter(
      "x=1 is gone, and no promise is broken.",
      "E replaced x=1 at B and C, as it would without the rule. But the client was never told OK, so it knows that it must try again. What would have made x=1 safe? The next scenario shows that.",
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
  *script(simulation) {
    yield* toMajority(simulation);
    yield simulation.chapter(
      "A counts three copies, and waits.",
      "As before, x=1 is of term 2, so A does not commit it. But this time A stays up. Next, the network lets its no-op of term 4 through to B and C. D still gets no entries: three nodes are enough.",
    );
    simulation.loses = (message) =>
      message.type === "AppendEntries" && message.entries.length > 0 && message.to === "D";
    yield () => ["A", "B", "C"].every((id) => simulation.node(id).commitIndex === 3);
    yield simulation.chapter(
      "The no-op commits both.",
      "A majority stores an entry of A's own term 4. A commits it, and with it everything before it. Only now does the client get OK. Next, A crashes and E tries again.",
    );
    crash(simulation, "A");
    simulation.act({ type: "start", node: "E" });
    simulation.loses = null;
    yield FORGET_LEADER_MS;
    for (let attempt = 0; attempt < 2; attempt++) {
      simulation.node("E").timeOut(simulation.now);
      yield ROUND_TRIP_MS;
    }
    yield simulation.chapter(
      "E cannot win any more.",
      "The logs of B and C now end in term 4, later than E's term 3, so both say no. Every majority includes A, B or C. That is why a leader counts only entries of its own term: all rival entries are from earlier terms, and lose every such comparison.",
    );
    yield* elect(simulation, "B");
    yield* settle(simulation);
    yield simulation.chapter(
      "x=1 is safe for good.",
      "Only a node with x=1 could be elected. B was, and it replaced E's rival entry.",
    );
  },
};
