import type { LabCluster } from "./cluster.ts";
import { heal } from "./partition-scenarios.ts";
import { LeftOut } from "./rules.ts";
import type { Scenario } from "./scenario.ts";
import { othersThan, timeoutMs } from "./scenario.ts";
import type { Steering } from "./stage/stage.ts";

/** Elections that chance would seldom bring about. What goes wrong in them is found by the checks of all answers (safety.ts). */

/** A round proves nothing where a slow moment lets a term go by. */
const ROUNDS = 4;
const ENOUGH_MS = 8000;
const VOTE_WITHIN_MS = 150;

export function twoCandidates(steering: Steering): Scenario {
  return {
    title: "Two candidates in one term",
    question:
      "Two nodes that do not hear each other ask the third for its vote in the same term. Can both win?",
    async *run(cluster) {
      yield "One follower was paused while the other stood for election. Then it went on, knew nothing of that, and asked the same voter.";
      const endMs = cluster.now + ENOUGH_MS;
      let sentence: string | null = null;
      for (let round = 0; round < ROUNDS && cluster.now < endMs; round++) {
        const rivalry = await askTwice(cluster, steering, round % 2 === 1);
        await heal(cluster);
        sentence ??= rivalry?.sentence ?? null;
        // With pre-vote the second node never becomes a candidate, however often it is tried.
        if (rivalry?.hasStood === false) break;
      }
      if (sentence === null) throw new LeftOut("the lab could not bring two nodes to stand in the same term");
      yield sentence;
    },
  };
}

/**
 * `votesOnly`: the winner's calls end with the vote. Otherwise a first entry of its term may reach the voter, which then refuses
 * the second candidate for its older log, whether or not it remembers its vote. null: the first one did not win the next term.
 */
async function askTwice(
  cluster: LabCluster,
  steering: Steering,
  votesOnly: boolean,
): Promise<{ readonly sentence: string; readonly hasStood: boolean } | null> {
  const { observer, stage } = cluster;
  const { id: voter, term } = await cluster.converge();
  if (term === null) throw new LeftOut("/status shows no term");
  const [first, second] = othersThan(voter);
  cluster.did(`pauses ${second}, and lets only calls to ${voter} pass`);
  observer.forget(second);
  steering.pause(second, true);
  observer.journal.change(second, { state: "Paused" });
  steering.openOnly([
    [first, voter],
    [second, voter],
  ]);
  if (votesOnly) steering.closeAfterReply([first, voter], () => steering.pause(second, false));
  const hasWon = () => observer.safety.leaders.get(term + 1)?.id === first;
  await observer.until(() => hasWon() || observer.last.get(first)!.term! > term + 1, 2 * timeoutMs(cluster));
  cluster.did(`lets ${second} go on`);
  steering.pause(second, false);
  observer.watch(second, stage.urlOf(second));
  const stood = await observer.until(() => observer.last.get(second)!.term! > term, timeoutMs(cluster));
  await observer.watchFor(VOTE_WITHIN_MS);
  if (!hasWon()) return null;
  const hasStood =
    stood !== null &&
    observer.journal.phases.some((one) => one.id === second && one.state === "Candidate" && one.term! > term);
  const sentence = `${first} won term ${term + 1} with the vote of ${voter}, and ${second} did not. A node has one vote in a term, so only one candidate can get a majority.`;
  return { sentence, hasStood };
}

export function staleCandidate(steering: Steering): Scenario {
  return {
    title: "A candidate with an old log",
    question: "The only node that can ask for votes has missed a committed write. Can it win?",
    async *run(cluster) {
      const { id, log } = await cluster.converge();
      if (log === null) throw new LeftOut("/status shows no log");
      const [stale] = othersThan(id);
      await cluster.isolate([stale]);
      const { command } = await cluster.neededWrite("late", 3);
      await cluster.converge();
      cluster.did(`lets only the calls of ${stale} pass`);
      steering.openOnly(othersThan(stale).map((other) => [stale, other]));
      cluster.observer.journal.change(stale, { isCutOff: false });
      yield `${stale} was cut off and missed ${command}. Then only its calls were let through.`;
      await cluster.observer.watchFor(1.5 * timeoutMs(cluster));
      await heal(cluster);
      yield `${stale} did not become leader without that write. A node votes only for a log that is no older than its own, and every majority has a node with the write.`;
    },
  };
}
