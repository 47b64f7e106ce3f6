import { KEEP_ONE_CLUSTER } from "../../shared/membership/identity/auto-join-advice.ts";

/** Decides what a node without a cluster does under `--auto-join` (docs/internals/bootstrap.md#auto-join). Pure. */

export const MIN_LISTED_NODES = 3;

/** What a survey has found at one listed address. `clusterId` is null if the reply names no cluster. */
export type SurveyResult = { readonly address: string; readonly clusterId: string | null } & (
  | { readonly type: "answer"; readonly storeId: string }
  /** The address leads to the surveying node. */
  | { readonly type: "self" }
  /** A member of the cluster has the surveying node's id, with another store id. */
  | { readonly type: "id-taken" }
  /** Any other refusal, or no reply. `problem` names the address. */
  | { readonly type: "no-answer"; readonly problem: string }
);

export type Decision =
  | { readonly type: "found" }
  | { readonly type: "join"; readonly clusterId: string }
  /**
   * The node waits until the member that has its id is removed. `address` is a member to which the removal request can be
   * sent.
   */
  | { readonly type: "wait-for-removal"; readonly address: string }
  | { readonly type: "wait"; readonly reason: string };

/**
 * Decides whether to found a cluster, join one or wait. `findings` has one survey result for each listed address. `isListed`
 * is true if the list includes this node.
 */
export function decide(findings: readonly SurveyResult[], isListed: boolean): Decision {
  const members = findings.filter(({ clusterId }) => clusterId !== null);
  const clusterId = members[0]?.clusterId ?? null;
  if (members.some((one) => one.clusterId !== clusterId)) {
    const places = members.map((one) => `${one.address} is in ${one.clusterId}`);
    return wait(`the listed nodes are in different clusters: ${places.join(", ")}. ${KEEP_ONE_CLUSTER}`);
  }
  if (clusterId !== null) {
    // Members may disagree on whether the id is taken while one of them lags. The node then asks to join, and the leader
    // decides.
    if (members.some(({ type }) => type === "answer")) return { type: "join", clusterId };
    const taken = members.find(({ type }) => type === "id-taken");
    return taken ? { type: "wait-for-removal", address: taken.address } : wait(problemsOf(members));
  }
  const problems = problemsOf(findings);
  if (problems !== "")
    return wait(`no cluster was found, and bootstrapping needs all listed nodes: ${problems}`);
  if (!isListed) return wait("no cluster was found, and only listed nodes can bootstrap one");
  const others = findings.flatMap((one) => (one.type === "answer" ? one.storeId : []));
  if (new Set(others).size < others.length || others.length + 1 < MIN_LISTED_NODES)
    return wait("several listed addresses lead to the same node: list each node once");
  return { type: "found" };
}

function wait(reason: string): Decision {
  return { type: "wait", reason };
}

function problemsOf(findings: readonly SurveyResult[]): string {
  return findings.flatMap((one) => (one.type === "no-answer" ? one.problem : [])).join("; ");
}
