import type { LabCluster } from "../cluster/cluster.ts";
import { LabViolation, LeftOut } from "../evidence/rules.ts";
import { inTerm, seconds } from "../evidence/words.ts";
import { checkPartition, hasRefusedLeader } from "./partitions.ts";
import type { LabRound } from "./rounds.ts";
import { hasSeen, keyIn, untilSeen } from "./rounds.ts";
import type { Scenario } from "./scenario.ts";
import {
  decisionMs,
  followersOf,
  othersThan,
  passesTerm,
  readsAppends,
  readsVotes,
  requireSeenWrites,
  timeoutMs,
} from "./scenario.ts";

/** The time for a cut-off candidate to count its votes. It is short, because RPCs over a cut link are refused at once. */
const COUNTED_WITHIN_MS = 400;

export const partitionedFollower: Scenario = {
  name: "partitioned-follower",
  about: ["catches-up", "logs-match", "one-leader"],
  question:
    "A follower is running, but no messages reach it. Does an election start, and what happens when the partition heals?",
  async *run(cluster) {
    /** For each follower that was cut off, whether it started an election. */
    const hasStood = new Map<string, boolean>();
    yield* untilSeen(cluster, (round) => cutFollowerOff(cluster, hasStood, round));
    if ([...hasStood.values()].includes(true) || !hasSeen(cluster, "term")) return;
    if (readsVotes(cluster))
      throw new LeftOut(
        `${[...hasStood.keys()].join(" and ")} did not start an election after ${seconds(decisionMs(cluster))} without a leader. Check the election timer, or increase --patience`,
      );
    cluster.findings.hasPreVote = true;
  },
};

async function* cutFollowerOff(cluster: LabCluster, hasStood: Map<string, boolean>, round: number): LabRound {
  const { observer, findings } = cluster;
  const leader = await cluster.converge();
  const followers = followersOf(cluster, leader.id);
  const id = followers.find((one) => hasStood.get(one) !== false) ?? followers[0];
  const showsTerm = !leader.isRoleInferred && leader.term !== null;
  const cutMs = cluster.now;
  await cluster.isolate([id]);
  yield `The lab isolated follower ${id} from the other two nodes.`;
  try {
    // An election that began before the cut may have got a real vote, so wait for a later one.
    await observer.until(() => true);
    const { term } = observer.last.get(id)!;
    const write = await cluster.write(keyIn(round, "p"), 1);
    if (write) await cluster.converge();
    const limitMs = (showsTerm && readsVotes(cluster) ? decisionMs : timeoutMs)(cluster);
    const stands = await passesTerm(cluster, id, term, limitMs);
    if (stands) await observer.watchFor(COUNTED_WITHIN_MS);
    checkNotLeading(cluster, id, cutMs);
    if (showsTerm && stands) {
      await awaitNextElection(cluster, id, (term ?? 0) + 1);
      checkNotLeading(cluster, id, cutMs);
    }
    const alone = observer.last.get(id)!;
    hasStood.set(id, stands || hasStood.get(id) === true || alone.term !== leader.term);
    if (showsTerm && stands && alone.role !== "Leader") findings.evidence.add("election lost alone");
    if (write) {
      checkPartition([alone], write.command);
      yield `${write.leader.id} committed ${write.command} without it.`;
    }
    if (!alone.isRoleInferred)
      yield alone.role === "Follower" && alone.term === leader.term
        ? `${id} did not start an election and remained a follower${inTerm(alone.term)}. With pre-vote, a node increments its term only if a majority would vote for it.`
        : `${id} received no heartbeats and started elections, most recently${inTerm(alone.term)}. It could not win, because its own vote is not a majority.`;
    cluster.showStatuses();
    const healedMs = cluster.now;
    const after = await cluster.heal(id);
    checkElected(cluster, id, cutMs);
    if (write && hasRefusedLeader(cluster, id, healedMs)) findings.evidence.add("gap refused");
    requireSeenWrites(cluster);
    const healed = `When the partition healed, ${id} ${write ? "caught up" : "rejoined"}.`;
    yield after.term === leader.term && after.id === leader.id
      ? `${healed} ${leader.id} remained the leader${inTerm(after.term)}.`
      : `${healed} A higher term forced ${leader.id} to step down, and ${after.id} was elected${inTerm(after.term)}.`;
    // With pre-vote the node keeps its term, so no new leader probes its log.
    const isSilent = hasStood.size > 1 && ![...hasStood.values()].includes(true);
    if (findings.hasPreVote || (showsTerm && isSilent)) return true;
    return hasSeen(
      cluster,
      showsTerm && "election lost alone",
      write !== null && readsAppends(cluster) && "gap refused",
    );
  } catch (error) {
    // If the cut-off node has elected itself, throw that violation instead. The safety checker reports only the consequence,
    // a leader with a stale log, which is the subject of the `old-log` scenario.
    if (error instanceof LabViolation) {
      if (!cluster.connectedIds.includes(id)) checkNotLeading(cluster, id, cutMs);
      checkElected(cluster, id, cutMs);
    }
    throw error;
  }
}

/** Waits until a cut-off node that has lost the election of `term` starts another. With pre-vote it rightly never does. */
async function awaitNextElection(cluster: LabCluster, id: string, term: number): Promise<void> {
  const { observer, findings } = cluster;
  const hasPreVote = findings.hasPreVote || observer.traffic.ofType("pre-vote").length > 0;
  if (hasPreVote || hasSeen(cluster, "election repeated") || observer.last.get(id)!.role === "Leader") return;
  const limitMs = decisionMs(cluster);
  if (await passesTerm(cluster, id, term, limitMs)) {
    findings.evidence.add("election repeated");
    return;
  }
  const cause = {
    text: "After a split vote, such candidates would wait for each other forever.",
    hint: "The election timer must also run while a node is a candidate. On each timeout, increment the term and request votes again.",
  };
  throw new LabViolation(
    "elects-leader",
    `${id} lost the election${inTerm(term)} and did not start another within ${seconds(limitMs)}`,
    { node: id, cause },
  );
}

function checkNotLeading(cluster: LabCluster, id: string, cutMs: number): void {
  const alone = cluster.observer.last.get(id)!;
  // A cut-off leader is legitimate if it won its election just before the cut. Its voter has then been in the same term, so
  // report a violation only if no other node has.
  const { journal } = cluster.observer;
  const othersKnowTerm = othersThan(id).some(
    (other) =>
      journal.phaseOf(other).term === alone.term ||
      journal.phases.some((one) => one.id === other && one.atMs >= cutMs && one.term === alone.term),
  );
  if (alone.role === "Leader" && !othersKnowTerm) {
    throw new LabViolation(
      "one-leader",
      `leader without a majority: ${id} is the leader${inTerm(alone.term)} at ${seconds(alone.atMs)}, although it cannot reach any other node`,
      { node: id },
    );
  }
}

/**
 * Throws if the node became leader without another node's vote. The role of a node without /status is visible only after
 * the partition heals.
 */
function checkElected({ observer: { safety, traffic } }: LabCluster, id: string, cutMs: number): void {
  if (traffic.votes.length === 0) return;
  for (const [term, leader] of safety.leaders) {
    if (leader.id !== id || leader.atMs < cutMs || traffic.votesFor(id, term).length > 0) continue;
    throw new LabViolation(
      "one-leader",
      `leader without a majority: ${id} is the leader${inTerm(term)} at ${seconds(leader.atMs)} without a vote from any other node`,
      { node: id },
    );
  }
}
