import type { Exchange } from "./exchange.ts";
import type { EndedRpc } from "./rpcs/traffic.ts";

/** The rules that a program must satisfy. Sections refer to the extended Raft paper (Ongaro and Ousterhout, 2014). */
export const RULES = {
  starts: {
    rule: "A node starts and responds to HTTP requests on its port.",
    section: "§5.1 (a server is a follower, a candidate or a leader)",
    hint: "Run the command by hand. It must stay in the foreground and listen on the given port at 127.0.0.1.",
  },
  answers: {
    rule: "A node keeps running and responding, even if other nodes fail.",
    section: "§5.5 (follower and candidate crashes)",
    hint: "Check what the node was doing at that time. Look for an uncaught exception, a lock that is acquired twice or held during an RPC, or an RPC or loop without a timeout.",
  },
  "elects-leader": {
    rule: "A connected majority elects one leader, and the others follow it.",
    section: "§5.2 (leader election)",
    hint: "Check that timeouts are random, that a candidate counts its own vote and needs only a majority, that a new term clears votedFor, and that a higher term makes any node a follower. A leader must keep retrying an unreachable node. If all nodes remain followers, two leaders in the same term may have deposed each other, so check that a node votes only once per term.",
  },
  "one-leader": {
    rule: "There is at most one leader per term.",
    section: "§5.2 (Election Safety)",
    hint: "A node must not vote twice in a term, so check where the RequestVote handler tests and sets votedFor. Only a higher term may clear it, not a heartbeat. A candidate also needs votes from a majority.",
  },
  serves: {
    rule: "A leader with a majority commits a write and responds to the client.",
    section: "§5.3 (log replication)",
    hint: "Check how the leader counts replicas: it must count its own copy and must not wait for an unreachable node. If there was no response, look for a lock or a blocking wait in the command handler.",
  },
  "logs-match": {
    rule: "If two logs contain an entry with the same index and term, they are identical up to that entry.",
    section: "§5.3 (Log Matching)",
    hint: "In the AppendEntries handler, compare prevLogIndex and prevLogTerm before appending, and remove conflicting entries.",
  },
  "majority-commits": {
    rule: "A write is committed and acknowledged only when a majority has it.",
    section: "§5.3 (log replication)",
    hint: "Check where the leader advances commitIndex and where it responds to the client. Count only nodes that acknowledged the entry, and require a majority of the whole cluster. A response sent before the commit must be 202, not 200.",
  },
  "keeps-committed": {
    rule: "A committed entry is never lost or replaced.",
    section: "§5.4.3 (State Machine Safety)",
    hint: "In the AppendEntries handler, a follower must replace an entry whose term differs from the leader's at that index, and must not remove matching entries. It may commit only entries that it has compared.",
  },
  "leader-is-complete": {
    rule: "A new leader has all committed entries.",
    section: "§5.4.1 (Leader Completeness)",
    hint: "In the RequestVote handler, reject a candidate whose last entry has a lower term, or the same term and a lower index.",
  },
  "catches-up": {
    rule: "A follower receives all missing entries and learns that they are committed.",
    section: "§5.3 (log replication) and §5.5",
    hint: "The leader must keep retrying an unreachable node, send entries starting at its nextIndex, and decrement nextIndex after a rejection. Heartbeats carry commitIndex, and the follower replaces conflicting entries.",
  },
  "survives-restart": {
    rule: "The log, term and vote are saved to disk before a node responds, and survive a restart.",
    section: "§5.1 and Figure 2 (persistent state)",
    hint: "Save the log after every change: on the leader when it accepts a command, and on a follower in the AppendEntries handler. If everything is lost, check what is loaded at startup. If the course does not require persistence, run the lab with --in-memory.",
  },
  "breaks-rule": {
    rule: "A node follows the rules of Figure 2 even if messages are delayed or duplicated.",
    section: "Figure 2",
    hint: "Compare your request and reply handlers with Figure 2, line by line.",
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
