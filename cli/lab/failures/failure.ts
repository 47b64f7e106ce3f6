import type { LabCluster } from "../cluster/cluster.ts";
import type { Failure } from "../cluster/result.ts";
import type { Exchange } from "../evidence/exchange.ts";
import type { EndedRpc } from "../evidence/rpcs/traffic.ts";
import type { Cause, LabViolation, RuleName } from "../evidence/rules.ts";
import { RULES } from "../evidence/rules.ts";
import type { Program } from "../scenarios/scenario.ts";
import { causeOfFailedReplication, causeOfUnansweredWrite } from "./append-causes.ts";
import { failingHandler } from "./handler-causes.ts";
import { causeInOutput, guessedRequest } from "./side-causes.ts";
import { appendOfOldTerm, leaderThatStays } from "./term-causes.ts";
import {
  doubleVote,
  failedElections,
  leaderWithoutVote,
  splitVote,
  voteForOldLog,
  voteOfCandidate,
} from "./vote-causes.ts";

/** Searches the RPCs for the reason why a rule was broken. A finder only explains, and never fails a scenario. */

type CauseFinder = (cluster: LabCluster) => Cause | undefined;

/**
 * Like `causeOfFailedReplication`, for violations of safety rules. A missing entry only partly explains such a violation.
 * Unless the cause names a rule itself, its hint is dropped, and the report shows the violated rule's general hint.
 */
const unsafeAppend: CauseFinder = (cluster) => {
  const cause = causeOfFailedReplication(cluster);
  return cause === undefined || cause.rule !== undefined ? cause : { ...cause, hint: undefined };
};

const FINDERS: Partial<Record<RuleName, readonly CauseFinder[]>> = {
  "one-leader": [doubleVote, voteOfCandidate, voteForOldLog, leaderWithoutVote],
  "elects-leader": [doubleVote, leaderThatStays, failingHandler, splitVote, failedElections],
  serves: [causeOfFailedReplication, causeOfUnansweredWrite],
  "majority-commits": [unsafeAppend],
  "leader-is-complete": [voteForOldLog],
  "keeps-committed": [appendOfOldTerm, voteForOldLog, unsafeAppend],
  "logs-match": [appendOfOldTerm, voteForOldLog, unsafeAppend],
  "catches-up": [voteForOldLog, causeOfFailedReplication],
};

const ABOUT_VOTES: readonly RuleName[] = ["one-leader", "elects-leader", "leader-is-complete"];

export function failureOf(
  cluster: LabCluster,
  violation: LabViolation,
  { isInMemory, isOwn }: Program,
): Failure {
  // Blame an earlier loss of state for two leaders: a node that has forgotten its term can win or vote in that term again.
  const loss = violation.rule === "one-leader" && !isInMemory ? cluster.loss : null;
  const cause: Cause | undefined = loss
    ? { rule: "survives-restart", text: `Before that: ${loss.message}.`, hint: loss.details.cause?.hint }
    : (violation.details.cause ?? findCause(cluster, violation.rule));
  const code = cause?.rule ?? violation.rule;
  const guess = isOwn ? undefined : guessedRequest(cluster, violation);
  const printed = causeInOutput(cluster, `${violation.message} ${cause?.text}`, violation.details.node);
  return {
    code,
    evidence: violation.message,
    cause: [guess?.text, cause?.text, printed?.text].filter(Boolean).join(" ") || null,
    exchanges: exchangesOf(cluster, loss ?? violation, code, cause),
    ...RULES[code],
    hint: [guess?.hint, printed?.hint, cause?.hint ?? RULES[code].hint].filter(Boolean).join(" "),
  };
}

function findCause(cluster: LabCluster, rule: RuleName): Cause | undefined {
  for (const find of FINDERS[rule] ?? []) {
    const cause = find(cluster);
    if (cause !== undefined) return cause;
  }
  return undefined;
}

/**
 * Returns the requests that the report shows for a failure. These are the RPCs that show the cause, or else the last RPC
 * relevant to the rule. The lab's own request that revealed the failure is added.
 */
function exchangesOf(
  { observer, lastCommand }: LabCluster,
  { rule, details: { node, exchange } }: LabViolation,
  code: RuleName,
  cause: Cause | undefined,
): Exchange[] {
  const { traffic, statusReplies } = observer;
  const ofType =
    code === "answers" ? traffic.rpcs : traffic.ofType(ABOUT_VOTES.includes(code) ? "vote" : "append");
  const last: EndedRpc | undefined =
    ofType.findLast(({ from, to }) => (ABOUT_VOTES.includes(code) ? from : to) === node) ??
    ofType.findLast(({ from, to }) => node === undefined || from === node || to === node);
  // Show no RPC if the lab's own request is the evidence, such as the first status after a restart.
  const rpcs = cause?.rpcs ?? (exchange === undefined && last ? [last] : []);
  const isUnanswered =
    rule === "answers" && lastCommand?.exchange.to === node && lastCommand?.reason === undefined;
  const shown = [
    ...rpcs.map((rpc) => rpc.exchange),
    (rule === "serves" || isUnanswered) && lastCommand?.exchange,
    exchange ?? (rule !== "serves" && statusReplies.get(node ?? rpcs.at(-1)?.to ?? "A")),
  ];
  return shown.flatMap((one) => one || []).sort((a, b) => a.atMs - b.atMs);
}
