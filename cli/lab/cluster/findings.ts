import type { LabSymptom, RuleName } from "../evidence/rules.ts";
import type { ScenarioName } from "../evidence/scenario-list.ts";
import { CommandSender } from "./command-sender.ts";
import type { Failure } from "./result.ts";

/** The rules of Figure 2 that the lab checks by playing a node's peers. */
export type VoteRule =
  | "term-from-vote"
  | "refuses-old-candidate"
  | "votes-for-itself"
  | "saves-vote"
  | "ignores-late-votes"
  | "term-from-reply";
export type LogRule =
  | "keeps-matching"
  | "appends-once"
  | "compares-last-terms"
  | "counts-sent"
  | "commits-own-term"
  | "limits-commit";

/**
 * An observation that the lab needs before it reports a Raft rule as checked. The first three mean that /status shows that
 * field. The others are events that a scenario provokes but cannot guarantee: "gap refused", for example, means that a
 * lagging follower has rejected an AppendEntries. The key of a rule means that its check has confirmed it.
 */
export type LabEvidence =
  | "term"
  | "log"
  | "commitIndex"
  | "term restored"
  | "log restored"
  | "term adopted"
  | "vote freed"
  | "second vote refused"
  | "shorter log refused"
  | "election lost alone"
  | "election repeated"
  | "leader deposed"
  | "write stranded"
  | "commit withheld"
  | "old term refused"
  | "gap refused"
  | "conflict refused"
  | "longer log dropped"
  | "candidate yielded"
  | VoteRule
  | LogRule;

/** What the lab has learned about the tested program. The findings are kept when a fresh cluster is started. */
export class LabFindings {
  /** What the reader of the report should know, above all what could not be checked. */
  readonly notes = new Set<string>();
  /** The observations so far, which decide which rules count as checked (figure-2.ts). */
  readonly evidence = new Set<LabEvidence>();
  /** The `caveat` of each scenario that runs on a cluster. */
  readonly caveats = new Map<ScenarioName, string>();
  /** In scenario 11 or 12, the node granted two votes in one term. Only scenario 8 can fail it for that. */
  votesTwice = false;
  readonly sender: CommandSender;
  /** The rules for which a wait has already timed out. */
  readonly timedOut = new Set<RuleName>();
  /** How long the program took to elect a leader. Scenarios derive their waits for an election timeout from it. */
  electionMs = 0;
  /** The program seems to use pre-vote: a node that was cut off has kept its term. */
  hasPreVote = false;
  /** `ProcessProgram.avoidsClosedPorts` for the next cluster. */
  avoidsClosedPorts = false;
  /** No chosen scenario needs a write, so notes about logs and commits would only distract. */
  testsOnlyElections = false;
  /** A write was seen in the logs of all connected nodes. */
  hasJudgedWrite = false;
  /** Whether a write's entry itself was seen, in /status or in an RPC. A growing log length alone does not count. */
  hasSeenEntries = false;
  hasSentWrite = false;
  /** The report has explained an election in full. */
  hasToldElection = false;
  hasGivenUpWrites = false;
  /** A leader was elected, and followed. */
  hasElected = false;
  /**
   * Set once a scenario has failed because a follower's commitIndex stayed behind. Later scenarios then do not wait for
   * commitIndex, so that the same bug does not fail them too.
   */
  hasCommitLag = false;
  /** Why the lab has observed no Raft activity in the program. If set, no further scenario runs. */
  unseen: {
    readonly why: string;
    readonly node: string | undefined;
    readonly symptom: LabSymptom | undefined;
  } | null = null;
  /**
   * How each failure showed: as an exit, a timeout or a wrong response. Not part of the report; used to decide whether
   * machine load may be to blame.
   */
  readonly symptoms = new Map<Failure, LabSymptom | undefined>();
  mayTrySpellings = true;
  /** Other forms of the peer list are yet to be tried. */
  mayTryPeerForms = false;

  constructor(sender = new CommandSender()) {
    this.sender = sender;
  }
}
