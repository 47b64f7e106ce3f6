import type { LabEntry } from "../evidence/entry.ts";
import type { Exchange } from "../evidence/exchange.ts";
import type { Line, RolePhase } from "../evidence/journal.ts";
import type { RuleName } from "../evidence/rules.ts";
import type { ScenarioName } from "../evidence/scenario-list.ts";
import type { TranscriptStep } from "./transcript.ts";

/** The result of a lab as plain data, which `--json` prints. Times are milliseconds since the nodes were started. */
export interface LabResult {
  /** The verdict is `passed`. */
  readonly ok: boolean;
  /** `not judged`: no scenario has failed, but the lab saw no Raft activity or no write in a log, or it has a `doubt`. */
  readonly verdict: "passed" | "failed" | "not judged";
  /** Why a busy machine makes the verdict unreliable, or null. */
  readonly doubt: string | null;
  /** The name of the submission. */
  readonly name: string;
  readonly program: string;
  readonly date: string;
  readonly summary: string;
  /** What could not be checked, and what else the reader should know. */
  readonly notes: readonly string[];
  /** The rules of the paper's Figure 2 that this run has not confirmed. */
  readonly unchecked: readonly string[];
  /** The last output of one node, if the program was not judged. */
  readonly lastLines: readonly Line[];
  /** The leader of each term. Clusters are numbered from 1, and terms start over in each cluster. */
  readonly leaders: readonly {
    readonly cluster: number;
    readonly term: number;
    readonly node: string;
    readonly atMs: number;
  }[];
  readonly scenarios: readonly ScenarioResult[];
  readonly timeline: readonly RolePhase[];
  /** Set by `ec2 lab`, whose times come from the instances' logs. */
  readonly instances?: readonly LabInstance[];
  /** Set by `ec2 lab`. `caller` is the ARN of the identity that ran it. */
  readonly aws?: Readonly<Record<"account" | "caller" | "region" | "cluster", string>>;
}

/** The values of `program` when the lab runs Raft Lite itself, without `--cmd`. */
export const OWN_PROGRAMS = {
  processes: "Raft Lite, three processes",
  edge: "Raft Lite, three Durable Objects",
} as const;

export const EXIT_CODES: Readonly<Record<LabResult["verdict"], number>> = {
  passed: 0,
  failed: 1,
  "not judged": 3,
};

/** Where a node runs on EC2. */
export interface LabInstance {
  readonly node: string;
  readonly instance: string;
  readonly instanceType: string;
  readonly zone: string;
  readonly privateAddress: string;
  readonly url: string;
}

export interface ScenarioResult {
  /** The scenario's number, from 1. `--scenarios` accepts the number or `name`. */
  readonly number: number;
  readonly name: ScenarioName;
  readonly title: string;
  readonly question: string;
  /** `not run`: an earlier scenario has shown that the nodes do not run, or elect no leader. */
  readonly result: "held" | "failed" | "left out" | "not run";
  readonly sentences: readonly string[];
  /** What the scenario did not show, unless the options asked for that. */
  readonly caveat?: string | undefined;
  readonly failure: Failure | null;
  readonly fromMs: number;
  readonly toMs: number;
  /** The nodes as they were last seen, at the scenario's end. */
  readonly nodes: readonly NodeResult[];
  /** The shell commands that started the scenario's nodes. */
  readonly startLines: readonly string[];
  /** What the lab did, as curl commands with their replies. */
  readonly steps: readonly TranscriptStep[];
  /** The first and last lines of each node's output, and the lab's actions. */
  readonly lines: readonly Line[];
}

/** How the terminal and the report display a scenario's result. JSON keeps the released values. */
export const RESULT_WORDS: Readonly<Record<ScenarioResult["result"], string>> = {
  held: "passed",
  failed: "failed",
  "left out": "skipped",
  "not run": "not run",
};

export interface Failure {
  readonly code: RuleName;
  /** For the code `breaks-rule`: the keys of the broken rules in figure-2.ts. */
  readonly rules?: readonly string[];
  /** For the code `breaks-rule`: the failure of each rule by itself. The fields below join them. */
  readonly broken?: readonly BrokenRule[];
  readonly evidence: string;
  /** The node behaviour that led to the failure, or null if the RPCs do not show it. */
  readonly cause: string | null;
  /** The last requests and replies that matter, oldest first. */
  readonly exchanges: readonly Exchange[];
  readonly rule: string;
  readonly section: string;
  readonly hint: string;
}

export interface BrokenRule extends Pick<Failure, "evidence" | "cause" | "exchanges" | "rule" | "hint"> {
  readonly key: string;
}

export interface NodeResult extends Pick<RolePhase, "id" | "state" | "term"> {
  readonly commitIndex: number | null;
  readonly log: readonly (LabEntry & { readonly index: number; readonly isCommitted: boolean })[] | null;
}
