import type { LabCluster } from "./cluster.ts";
import { heal } from "./partition-scenarios.ts";
import { LabViolation, LeftOut } from "./rules.ts";
import type { Scenario } from "./scenario.ts";
import { othersThan, passesTerm, timeoutMs } from "./scenario.ts";

/** Elections that random timing seldom produces. What goes wrong in them is found by the checks of all answers (safety.ts). */

/** A round proves nothing where a slow moment lets a term go by. It is repeated, within these limits. */
const MOST_ROUNDS = 10;
const ENOUGH_MS = 15_000;
const VOTE_WITHIN_MS = 1000;

export const twoCandidates: Scenario = {
  title: "Two candidates in one term",
  question:
    "Two nodes that do not hear each other ask the third for its vote in the same term. Can both win?",
  async *run(cluster) {
    yield "One follower was paused while the other stood for election. Then it went on, knew nothing of that, and asked the same voter.";
    const endMs = cluster.now + ENOUGH_MS;
    let sentence: string | null = null;
    // With pre-vote the first reply is not the vote, so the calls cannot be ended with it.
    const rounds = cluster.findings.hasPreVote ? [false] : [false, true, true];
    for (const [round, votesOnly] of rounds.entries()) {
      const rivalry = await askTwice(cluster, votesOnly);
      await heal(cluster);
      sentence ??= rivalry?.sentence ?? null;
      if (round > 0 && cluster.now > endMs) break;
      if (!rivalry?.wasInTime && rounds.length < MOST_ROUNDS) rounds.push(votesOnly);
    }
    if (sentence === null) throw new LeftOut("the lab could not bring two nodes to stand in the same term");
    yield rounds.length === 1 ? sentence : `The lab did that several times. In the first, ${sentence}`;
  },
};

/**
 * `votesOnly`: the winner's calls end with the vote. Otherwise a first entry of its term may reach the voter, which then refuses
 * the second candidate for its older log, whether or not it remembers its vote. null: the first one did not win the next term.
 */
async function askTwice(
  cluster: LabCluster,
  votesOnly: boolean,
): Promise<{ readonly sentence: string; readonly wasInTime: boolean } | null> {
  const { observer, harness } = cluster;
  const { traffic } = observer;
  const steering = harness.steering!;
  const { id: voter, term, isRoleInferred } = await cluster.converge();
  if (term === null) throw new LeftOut("/status shows no term");
  const [first, second] = othersThan(voter);
  cluster.did(`pauses ${second}, and lets only calls to ${voter} pass`);
  await harness.openOnly?.([
    [first, voter],
    [second, voter],
  ]);
  observer.forget(second);
  steering.pause(second, true);
  observer.journal.change(second, { state: "Paused" });
  if (votesOnly) steering.closeAfterReply([first, voter], () => steering.pause(second, false));
  const hasVote = (id: string) => traffic.votesFor(id, term + 1).length > 0;
  const hasWon = (id: string) =>
    observer.safety.leaders.get(term + 1)?.id === id || (isRoleInferred === true && hasVote(id));
  await observer.until(
    () => hasWon(first) || observer.last.get(first)!.term! > term + 1,
    2 * timeoutMs(cluster),
  );
  cluster.did(`lets ${second} go on`);
  steering.pause(second, false);
  observer.watch(second, harness.urlOf(second));
  if (!hasWon(first)) return null;
  // If it was refused, the round ends at once. So the winner's heartbeat finds it a candidate of the same term.
  const request = () =>
    traffic.ofType("vote").find((call) => call.from === second && call.request.term === term + 1);
  if (await passesTerm(cluster, second, term, timeoutMs(cluster))) {
    await observer.until(
      () => request()?.reply?.isYes === false || observer.last.get(second)!.term! > term + 1,
      VOTE_WITHIN_MS,
    );
  }
  if (hasVote(first) && hasVote(second))
    throw new LabViolation("one-leader", `two candidates won term ${term + 1}: ${first} and ${second}`);
  // A voter that has gone on to a later term makes the second one a follower, and its vote is not tested.
  const end = observer.last.get(second)!;
  const wasInTime = end.term! <= term + 1 || end.role !== "Follower";
  const sentence = `${first} won term ${term + 1} with the vote of ${voter}, and ${second} did not. A node has one vote in a term, so only one candidate can get a majority.`;
  return { sentence, wasInTime };
}

export const staleCandidate: Scenario = {
  title: "A candidate with an old log",
  question: "The only node that can ask for votes has missed a committed write. Can it win?",
  withoutWrites: "Can a node with an old log win an election?",
  obstacle: ({ takesWrites }) => !takesWrites && "the lab found no way to send a command",
  async *run(cluster) {
    const { id, log } = await cluster.converge();
    if (log === null) throw new LeftOut("the lab sees no log");
    const [stale] = othersThan(id);
    await cluster.isolate([stale]);
    const { command } = await cluster.neededWrite("late", 3);
    const leader = await cluster.converge();
    cluster.did(`lets only the calls of ${stale} pass`);
    await cluster.harness.openOnly?.(othersThan(stale).map((other) => [stale, other]));
    cluster.observer.journal.change(stale, { isCutOff: false });
    yield `${stale} was cut off and missed ${command}. Then only its calls were let through.`;
    await cluster.observer.until(() => true);
    const term = Math.max(leader.term ?? 0, cluster.observer.last.get(stale)!.term ?? 0);
    if (await passesTerm(cluster, stale, term, 1.5 * timeoutMs(cluster)))
      await cluster.observer.watchFor(VOTE_WITHIN_MS);
    yield `${stale} did not become leader without that write. A node votes only for a log that is no older than its own, and every majority has a node with the write.`;
    await heal(cluster);
  },
};
