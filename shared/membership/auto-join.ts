import type { Introduction, JoinOptions } from "../peers/wire/exchange.ts";
import type { Host } from "../replica/ports.ts";

/**
 * A hook with which the host decides whether a new node bootstraps a cluster, joins one or waits
 * (docs/internals/bootstrap.md#auto-join).
 */
export type AutoJoin = (node: SurveyingNode) => Surveyor;

/** The interface that auto-join uses on a node that is not in a cluster yet. */
export interface SurveyingNode {
  /** The addresses in the peer list, except those that are known to lead to this node. */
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
  /**
   * Returns the current plan, as the same object until the plan changes. Called at the start of each loop turn while the log
   * has no configuration.
   */
  poll(now: number): AutoJoinPlan;
  /** When `poll` is due. */
  readonly pollAt: number;
}

export interface AutoJoinPlan {
  /** `found` is the verb: this node may bootstrap a new cluster. */
  readonly action: "found" | "join" | "wait";
  /** The join request to send if `action` is `join`. */
  readonly joins?: JoinOptions;
  /** Why the node is not a member yet, in one line. */
  readonly reason: string;
  /**
   * Whether the peer list names this node itself. Only then may the node bootstrap, with the list's length as the cluster
   * size.
   */
  readonly isListed: boolean;
  /** The nodes that have told auto-join which cluster they are in, if any. Keyed by address. */
  readonly answers: ReadonlyMap<string, Pick<Introduction, "storeId" | "clusterId">>;
}
