import type { Exchange } from "./exchange.ts";
import type { EndedRpc } from "./rpcs/traffic.ts";

/** The rules that a program must satisfy. Sections refer to the extended Raft paper (Ongaro and Ousterhout, 2014). */
export const RULES = {
  starts: {
    rule: "A node starts, and answers HTTP on its port.",
    section: "§5.1 (a server is a follower, a candidate or a leader)",
    hint: "Run the command by hand. It has to stay in the foreground, and listen on the given port of 127.0.0.1.",
  },
  answers: {
    rule: "A node keeps running and responding, even if other nodes fail.",
    section: "§5.5 (follower and candidate crashes)",
    hint: "Look at what the node was doing then: an error that is not caught, a lock that is taken twice or held over a call, a call or loop without a time limit.",
  },
  "elects-leader": {
    rule: "A connected majority elects one leader, and the others follow it.",
    section: "§5.2 (leader election)",
    hint: "Check that timeouts are random, that a candidate counts its own vote and needs only a majority, that a new term clears votedFor, and that a higher term makes any node a follower. A leader must keep calling a node that was unreachable. If all stay followers, two leaders of one term may have deposed each other: check that a node votes only once.",
  },
  "one-leader": {
    rule: "There is at most one leader in a term.",
    section: "§5.2 (Election Safety)",
    hint: "In the handler of RequestVote, a node must not vote twice in a term: check where votedFor is tested and set. Only a higher term may clear it, not a heartbeat. And a candidate needs the votes of a majority.",
  },
  serves: {
    rule: "A leader with a majority commits a write and answers it.",
    section: "§5.3 (log replication)",
    hint: "Check how the leader counts copies: its own counts, and it must not wait for an unreachable node. If no answer came, look for a lock or a wait in the handler of the command.",
  },
  "logs-match": {
    rule: "Two logs that have an entry of the same index and term are the same up to it.",
    section: "§5.3 (Log Matching)",
    hint: "In the handler of AppendEntries, compare prevLogIndex and prevLogTerm before appending, and remove entries that conflict.",
  },
  "majority-commits": {
    rule: "A write is committed, and answered with OK, only when a majority has it.",
    section: "§5.3 (log replication)",
    hint: "Check where the leader raises commitIndex and where it answers the client: count only nodes that confirmed the entry, against the size of the whole cluster. An answer before the commit has to be 202, not 200.",
  },
  "keeps-committed": {
    rule: "A committed entry is never lost or replaced.",
    section: "§5.4.3 (State Machine Safety)",
    hint: "In the handler of AppendEntries, a follower must replace an entry whose term differs from the leader's at that index, and remove none that matches. It may commit only entries that it has compared.",
  },
  "leader-is-complete": {
    rule: "A new leader has all committed entries.",
    section: "§5.4.1 (Leader Completeness)",
    hint: "In the handler of RequestVote, refuse a candidate whose last entry has a lower term, or the same term and a lower index.",
  },
  "catches-up": {
    rule: "A follower gets all entries that it lacks, and learns that they are committed.",
    section: "§5.3 (log replication) and §5.5",
    hint: "The leader must keep calling a node that was unreachable, send from its nextIndex, and lower that when it refuses. Heartbeats carry commitIndex, and the follower replaces entries that conflict.",
  },
  "survives-restart": {
    rule: "Log, term and vote are on the disk before a node answers, and are there after a restart.",
    section: "§5.1 and Figure 2 (persistent state)",
    hint: "Save after each change of the log: a leader where it takes a command, a follower in the handler of AppendEntries. If all is lost, check what is loaded at the start. If the course does not ask for a disk, run the lab with --in-memory.",
  },
  "breaks-rule": {
    rule: "A node follows the rules of Figure 2 even if messages are late or repeated.",
    section: "Figure 2",
    hint: "Compare the handlers of requests and of replies with Figure 2, line by line.",
  },
} as const;

export type RuleName = keyof typeof RULES;

/** The node behaviour that caused a violation. If set, `rule` and `hint` override the violation's own rule and hint. */
export interface Cause {
  readonly text: string;
  readonly rule?: RuleName;
  readonly hint?: string | undefined;
  /** The RPCs that show the cause. */
  readonly rpcs?: readonly EndedRpc[];
}

/** How a program has failed: it has exited, it was silent until a timeout, or it has responded in time but wrongly. */
export type LabSymptom = "exit" | "silence" | "wrong-answer";

interface ViolationDetails {
  readonly symptom?: LabSymptom | undefined;
  /** The node whose RPCs and status the report shows. */
  readonly node?: string | undefined;
  /** The lab's request that has shown the violation. Default: the node's last status. */
  readonly exchange?: Exchange | undefined;
  /** The cause of the violation, if it is already known. Otherwise the functions in failures/ search the recorded RPCs for it. */
  readonly cause?: Cause;
}

/** The program has broken a rule. The message is the evidence. */
export class LabViolation extends Error {
  readonly rule: RuleName;
  readonly details: ViolationDetails;

  constructor(rule: RuleName, evidence: string, details: ViolationDetails = {}) {
    super(evidence);
    this.rule = rule;
    this.details = details;
  }
}

/** A scenario cannot be checked with this program. The message says why. */
export class LeftOut extends Error {}

/** Thrown if the nodes send each other no RPCs that the lab can parse. No scenario can be checked then. */
export class NoRpcs extends LeftOut {
  readonly symptom: LabSymptom | undefined;

  constructor(message: string, symptom?: LabSymptom) {
    super(message);
    this.symptom = symptom;
  }
}
