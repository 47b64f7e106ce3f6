import type { Host } from "./ports.ts";
import type { Introduction, JoinOptions } from "./wire/messages.ts";

/** The port through which a host decides whether a node founds, joins or waits (docs/internals/bootstrap.md#auto-join). */
export type AutoJoin = (node: SurveyingNode) => Surveyor;

/** A node without a cluster. */
export interface SurveyingNode {
  /** The listed addresses, without those that are known to be the node's own. */
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  readonly host: Pick<Host, "transport" | "clock">;
  introduction(): Introduction;
  /** Schedules a turn of the node's loop. */
  schedule(): void;
  /** Logs a line. */
  notify(message: string): void;
}

export interface Surveyor {
  /** Called at the start of each turn while the log has no configuration. Returns the same object until the plan changes. */
  poll(now: number): AutoJoinPlan;
  /** When `poll` is due. */
  readonly pollAt: number;
}

export interface AutoJoinPlan {
  readonly action: "found" | "join" | "wait";
  /** The request to send, with the action `join`. */
  readonly joins?: JoinOptions;
  /** Why the node is not a member yet, in one line. */
  readonly reason: string;
  readonly isListed: boolean;
  /** The nodes that have answered the survey, by address. */
  readonly answers: ReadonlyMap<string, Pick<Introduction, "storeId" | "clusterId">>;
}
