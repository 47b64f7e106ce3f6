import type { LabCluster } from "../cluster/cluster.ts";
import { leaderOf } from "../evidence/convergence.ts";
import { LabViolation, NoRpcs } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { seconds } from "../evidence/words.ts";
import { electedAt } from "./election-story.ts";

/** The time allowed between a candidate's new term and its first RPC. */
const RPCS_WITHIN_MS = 1000;

/**
 * Starts a fresh cluster, and resolves with its first leader. For the lab's first cluster, it also measures the election
 * time and notes what /status lacks.
 */
export async function foundCluster(cluster: LabCluster): Promise<Sample> {
  const { findings, observer } = cluster;
  if (findings.hasElected) return await cluster.bootstrap();
  let answeredMs = cluster.now;
  const leader = await cluster.bootstrap(async (first) => {
    answeredMs = cluster.now;
    await awaitRpcs(cluster, first);
    noteGaps(cluster, first);
  });
  cluster.electionTook(electedAt(cluster, leader) - answeredMs);
  findings.hasElected = true;
  findings.mayTryPeerForms = false;
  findings.hasPreVote ||= observer.traffic.ofType("pre-vote").length > 0;
  return leader;
}

/**
 * Waits until the nodes are seen to contact each other. On timeout it throws `NoRpcs`, meaning that the program cannot be
 * judged. It returns instead if /status shows that no node ever campaigned and no other peer list format is left to try, so
 * that the caller reports a failed election.
 */
async function awaitRpcs(cluster: LabCluster, first: readonly Sample[]): Promise<void> {
  const { observer, findings, harness } = cluster;
  if (harness.openOnly === undefined) return;
  const { traffic, journal, waitTimeoutMs } = observer;
  const sinceMs = cluster.now;
  const needsRpcs = first.some(({ isRoleInferred }) => isRoleInferred);
  const isReached = (samples: readonly Sample[]) =>
    needsRpcs
      ? traffic.rpcs.some(({ request }) => request.type !== "other")
      : traffic.isAny || leaderOf(samples) !== undefined;
  const hasTried = (samples: readonly Sample[]) =>
    samples.some(({ term }, at) => (term ?? 0) > (first[at]!.term ?? 0)) ||
    journal.lines.some(({ id, atMs, text }) => id !== null && atMs > sinceMs && /candidate/i.test(text));
  // Give up sooner if the lab will try other peer list formats next. That does not fail a program that is merely slow,
  // because those later attempts include the current format.
  const isEarly = findings.mayTryPeerForms;
  await observer.until(
    (samples) => isReached(samples) || hasTried(samples),
    isEarly ? waitTimeoutMs / 2 : waitTimeoutMs,
  );
  if (await observer.until(isReached, isEarly ? RPCS_WITHIN_MS : waitTimeoutMs)) return;
  if (traffic.isAny) {
    if (await observer.until(isReached, waitTimeoutMs)) return;
    throw new NoRpcs(
      "the program has no GET /status, and the lab cannot parse its RPCs as RequestVote and AppendEntries in JSON",
    );
  }
  const hasStood = journal.phases.some(
    ({ state, atMs }) => state !== "Follower" && state !== "Down" && atMs >= first[0]!.askedMs,
  );
  if (isEarly || needsRpcs || hasStood || observer.last.values().some(({ role }) => role !== "Follower")) {
    throw new NoRpcs(
      "no RPC reached a peer. Check that the nodes use the peer addresses passed on the command line",
      "silence",
    );
  }
  findings.timedOut.add("elects-leader");
  throw new LabViolation(
    "elects-leader",
    `no leader within ${seconds(cluster.now - sinceMs)}: no node became a candidate`,
    {
      cause: {
        text: "No node sent an RPC to a peer.",
        hint: "Check the election timer: it must be started, and a follower that does not hear from a leader must become a candidate. An exception may have killed the timer's thread.",
      },
    },
  );
}

function noteGaps({ findings: { notes, testsOnlyElections } }: LabCluster, samples: readonly Sample[]): void {
  const logs = "The logs in this report show only the lab's writes that each node sent or accepted.";
  if (samples.some(({ isRoleInferred }) => isRoleInferred)) {
    const roles =
      "The program does not report a state at GET /status, so the lab inferred roles from the RPCs between nodes. It cannot observe an isolated node.";
    notes.add(testsOnlyElections ? roles : `${roles} ${logs}`);
    return;
  }
  if (samples.some(({ term }) => term === null))
    notes.add('Skipped the check for one leader per term because /status has no "term".');
  if (testsOnlyElections) return;
  if (samples.some(({ isLogInferred }) => isLogInferred))
    notes.add(`/status has no "log", so the lab inferred the logs from the RPCs between nodes. ${logs}`);
  if (samples.some(({ commitIndex }) => commitIndex === null)) {
    notes.add('Skipped the check of committed entries because /status has no "commitIndex".');
  }
}
