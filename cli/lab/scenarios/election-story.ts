import type { LabCluster } from "../cluster/cluster.ts";
import type { Sample } from "../evidence/status.ts";
import { inTerm } from "../evidence/words.ts";
import { IDS } from "../harness/harness.ts";

/** How long to wait for a new leader's output about its election, which may arrive after /status already shows the new role. */
const LINES_WITHIN_MS = 200;

/**
 * Reasons why Raft Lite campaigns before its election timeout. Each pair is a fragment of the node's log line and the
 * explanation for the report.
 */
const EARLY_CAUSES = [
  [
    "is gone: its port refuses",
    "It found the old leader's port closed and requested votes without waiting for its election timeout.",
  ],
  ["hands over", "The old leader was shutting down and asked it to take over immediately."],
  [
    "Bootstrapping a new cluster",
    "All nodes had responded and none belonged to a cluster yet, so it requested votes without waiting for its election timeout.",
  ],
] as const;
const TIMEOUT = "It received no heartbeat within its election timeout";
const RANDOMIZED = ", which is randomized so that one node requests votes before the others";

/** When the lab first saw this node as the leader. */
export function electedAt({ observer }: LabCluster, { id, term }: Sample): number {
  return (observer.safety.leaders.get(term ?? -1) ?? observer.journal.phaseOf(id)).atMs;
}

/** Describes which node won, why, and with which votes. The votes come from its RPCs, or from log lines in the course's format. */
export async function electionStory(
  { observer, findings }: LabCluster,
  { id, term }: Sample,
  away?: string,
): Promise<string> {
  const granted = observer.traffic.votesFor(id, term).map(({ to }) => to);
  const lines =
    granted.length > 0
      ? null
      : await observer.until(() => candidacy(observer.journal.printedBy(id), term), LINES_WITHIN_MS);
  const others = IDS.filter((other) => other !== id && other !== away);
  const isBrief = findings.hasToldElection;
  findings.hasToldElection = true;
  return electionText({ id, term }, others, lines, granted, isBrief);
}

/**
 * Tells an election from the winner's `candidacy` lines. `others` are the nodes that could vote, and `granted` those whose
 * votes were seen in RPCs. `isBrief` omits what an earlier election has explained.
 */
export function electionText(
  { id, term }: Pick<Sample, "id" | "term">,
  others: readonly string[],
  lines: readonly string[] | null,
  granted: readonly string[] = [],
  isBrief = false,
): string {
  const why =
    EARLY_CAUSES.find(([words]) => lines?.some((line) => line.includes(words)))?.[1] ??
    `${TIMEOUT}${isBrief ? "" : RANDOMIZED}.`;
  const voters =
    others.length === 1
      ? others
      : others.filter(
          (other) =>
            granted.includes(other) || lines?.some((line) => line.endsWith(`Vote received from ${other}`)),
        );
  const votes =
    voters.length === 0
      ? `It needed a vote from ${others.join(" or ")} in addition to its own; the lab could not see which node voted for it.`
      : `It got ${voters.length === 1 ? "a vote" : "votes"} from ${voters.join(" and ")} and voted for itself${isBrief ? "" : `, giving it a majority of the ${IDS.length} nodes`}.`;
  return `${id} won the election${inTerm(term)}. ${why} ${votes}`;
}

/** Returns the log lines of a successful candidacy, plus the preceding line, which may name its cause. */
export function candidacy(lines: readonly string[], term: number | null): readonly string[] | undefined {
  const first = lines.findLastIndex((line) => line.includes(`Candidate (term ${term})`));
  const end = lines.findIndex((line, at) => at > first && /(Became|>|→) Leader/.test(line));
  return first < 0 || end < 0 ? undefined : lines.slice(Math.max(0, first - 1), end);
}
