import type { Line, RolePhase } from "../journal.ts";
import type { RuleName } from "../rules.ts";
import type { LabEntry } from "../status.ts";

/** The result of a lab as plain data, which `--json` prints. Times are milliseconds since the nodes were started. */
export interface LabResult {
  /** The verdict is `passed`. */
  readonly ok: boolean;
  /** `not judged`: no scenario has failed, but no write could be judged. */
  readonly verdict: "passed" | "failed" | "not judged";
  readonly program: string;
  readonly date: string;
  readonly summary: string;
  /** What could not be checked, and what else the reader should know. */
  readonly notes: readonly string[];
  /** `cluster`: from 1. Terms begin anew with each. */
  readonly leaders: readonly {
    readonly cluster: number;
    readonly term: number;
    readonly node: string;
    readonly atMs: number;
  }[];
  readonly scenarios: readonly ScenarioResult[];
  readonly timeline: readonly RolePhase[];
}

export interface ScenarioResult {
  readonly title: string;
  readonly question: string;
  /** `not run`: the nodes do not start. */
  readonly result: "held" | "failed" | "left out" | "not run";
  readonly sentences: readonly string[];
  readonly failure: Failure | null;
  readonly fromMs: number;
  readonly toMs: number;
  /** As they were last seen at its end. */
  readonly nodes: readonly NodeResult[];
  /** The last of what the nodes printed, and what the lab did. */
  readonly lines: readonly Line[];
}

export interface Failure {
  readonly code: RuleName;
  readonly evidence: string;
  /** What a node did that led to it. null: the calls do not show it. */
  readonly cause: string | null;
  readonly rule: string;
  readonly section: string;
  readonly hint: string;
}

export interface NodeResult extends Pick<RolePhase, "id" | "state" | "term"> {
  readonly commitIndex: number | null;
  readonly log: readonly (LabEntry & { readonly index: number; readonly isCommitted: boolean })[] | null;
}
