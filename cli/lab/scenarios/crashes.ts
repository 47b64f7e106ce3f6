import { durationText } from "../../../shared/text/duration-text.ts";
import type { LabCluster } from "../cluster/cluster.ts";
import { LabViolation, LeftOut } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { inTerm, logText } from "../evidence/words.ts";
import { IDS } from "../harness/harness.ts";
import { electedAt, electionStory } from "./election-story.ts";
import { foundCluster } from "./first-election.ts";
import { restart } from "./restarts.ts";
import type { LabRound } from "./rounds.ts";
import { hasSeen, keyIn, untilSeen } from "./rounds.ts";
import type { Program, Scenario } from "./scenario.ts";
import { candidacies, DECIDED, electAgain, othersThan, requireSeenWrites } from "./scenario.ts";

/** The scenarios without network faults. Each continues with the cluster of the previous scenario. */

/** How long the lab waits before it crashes nodes, so that entries already shown in /status can reach the disk. */
const SAVED_WITHIN_MS = 500;

export const election: Scenario = {
  name: "election",
  about: [],
  question: "Three nodes start as followers. Which one wins, in which term, and why?",
  async *run(cluster) {
    const startedMs = cluster.now;
    const leader = await foundCluster(cluster);
    yield await electionStory(cluster, leader);
    yield `It became leader ${durationText(electedAt(cluster, leader) - startedMs)} after startup. ${othersThan(leader.id).join(" and ")} remain followers while they receive its heartbeats.`;
  },
};

export const replication: Scenario = {
  name: "replication",
  about: [],
  question: "A client sends a write to the leader. When is it committed, and which nodes have it?",
  withoutWrites: "Does the leader accept a command?",
  async *run(cluster) {
    const { command, leader, tookMs, answer } = await cluster.neededWrite("x", 5);
    yield `${leader.id} accepted ${command} at POST ${cluster.findings.sender.route}${inTerm(leader.term)} and acknowledged it after ${durationText(tookMs)}. A leader appends a write, sends it to the followers with AppendEntries, and commits it once a majority has it.`;
    yield `${leader.id} responded with ${answer}.`;
    yield agreement(cluster, await cluster.converge());
    requireSeenWrites(cluster);
  },
};

export const leaderFailure: Scenario = {
  name: "leader-failure",
  about: ["elects-leader", "one-leader"],
  question: "The leader crashes. How long is the cluster without a leader, and which node takes over?",
  async *run(cluster) {
    const old = await cluster.leader();
    cluster.showStatuses();
    const crashedMs = cluster.now;
    await cluster.crash(old.id);
    yield `The lab killed ${old.id}, the leader${inTerm(old.term)}.`;
    const leader = await cluster.leader();
    cluster.electionTook(electedAt(cluster, leader) - crashedMs);
    yield `There was no leader for ${durationText(cluster.findings.electionMs)}. ${await electionStory(cluster, leader, old.id)}`;
    yield DECIDED;
    const write = await cluster.write("y", 10);
    await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command}: two nodes out of three are enough.`;
    yield* untilSeen(cluster, async function* (round) {
      const winner = round === 0 ? leader : await electAgain(cluster, []);
      if (winner === null) return false;
      if (round > 0) yield `The lab forced one more election, which ${winner.id} won${inTerm(winner.term)}.`;
      if (hasFreedVote(cluster, winner, old.id)) cluster.findings.evidence.add("vote freed");
      const canForce = cluster.harness.openOnly !== undefined && !cluster.findings.hasPreVote;
      return hasSeen(cluster, canForce && winner.term !== null && "vote freed");
    });
  },
};

/** Whether the only voter of `winner` had voted for another node, or for itself, in an earlier term. */
function hasFreedVote(cluster: LabCluster, winner: Sample, down: string): boolean {
  const { traffic } = cluster.observer;
  const voter = othersThan(winner.id).find((id) => id !== down)!;
  const isEarlier = (term: number | null) => term !== null && term < (winner.term ?? 0);
  return (
    candidacies(cluster, voter).some(isEarlier) ||
    traffic.votes.some(
      ({ from, to, request }) => to === voter && from !== winner.id && isEarlier(request.term),
    )
  );
}

export const followerFailure: Scenario = {
  name: "follower-failure",
  about: ["catches-up", "logs-match"],
  question: "A follower crashes and misses a write. Do writes continue, and does the follower catch up?",
  withoutWrites: "A follower crashes. Does the leader keep its role, and does the follower rejoin?",
  async *run(cluster, program) {
    const old = IDS.find((id) => cluster.observer.journal.phaseOf(id).state === "Down");
    if (old !== undefined) yield `First, the lab restarted the old leader, ${old}.`;
    const leader = await (old === undefined ? cluster.converge() : comeBack(cluster, program, old));
    const follower = othersThan(leader.id).find((id) => id !== old)!;
    await cluster.crash(follower);
    yield `The lab killed follower ${follower}.`;
    const write = await cluster.write("z", 20);
    const now = await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command} without it.`;
    if (now.term === leader.term) yield "No election was needed, because the leader still had a majority.";
    const startedMs = cluster.now;
    await comeBack(cluster, program, follower);
    requireSeenWrites(cluster);
    const later = `${durationText(cluster.now - startedMs)} later`;
    yield write
      ? `${follower} was restarted and had caught up ${later}. A leader keeps retrying a follower and sends every entry after the last one they have in common.`
      : `${follower} was restarted and was following the leader ${later}.`;
    if (old === undefined || program.isOwn) return;
    yield* untilSeen(cluster, async function* (round) {
      if (round > 0) {
        const { id } = await cluster.converge();
        await cluster.crash(id);
        await cluster.converge();
        await comeBack(cluster, program, id);
        yield `The lab killed leader ${id} and restarted it after the next election.`;
      }
      return hasSeen(cluster, hasSeen(cluster, "term") && "term adopted");
    });
  },
};

/** Restarts a node. Lost entries are tolerated if the node catches up. Otherwise the loss is reported as the cause. */
async function comeBack(cluster: LabCluster, program: Program, id: string): Promise<Sample> {
  await restart(cluster, [id], program);
  const { term, isRoleInferred } = cluster.observer.last.get(id)!;
  const { settledTerm } = cluster;
  const leader = await cluster.converge().catch((error: unknown) => {
    if (
      !(error instanceof LabViolation) ||
      error.rule !== "catches-up" ||
      program.isInMemory ||
      cluster.loss === null
    )
      throw error;
    throw new LabViolation(cluster.loss.rule, `${cluster.loss.message}; then ${error.message}`, {
      ...cluster.loss.details,
      symptom: error.details.symptom,
    });
  });
  // A node that has started an election may have reached the leader's term by itself.
  const hasStood = candidacies(cluster, id).length > 0;
  if (!isRoleInferred && !hasStood && term !== settledTerm && leader.term === settledTerm)
    cluster.findings.evidence.add("term adopted");
  return leader;
}

export const reads: Scenario = {
  name: "reads",
  about: [],
  question: "Do all nodes have the same log?",
  async *run(cluster, { isOwn }) {
    // Make sure that there is a write, so that this scenario does not depend on earlier ones.
    if (cluster.writes.length === 0) await cluster.write("x", 5);
    const leader = await cluster.converge();
    if (!leader.log?.length) throw new LeftOut("the lab cannot see any log entries");
    yield agreement(cluster, leader);
    if (!isOwn) return;
    if (!cluster.writes.some(({ command }) => command === "SET z=20")) await cluster.write("z", 20);
    for (const id of IDS) {
      const { outcome, result, text, exchange } = await cluster.send(id, "GET z");
      if (result !== "20")
        throw new LabViolation(
          outcome === "failed" ? "serves" : "keeps-committed",
          `${id} responded to GET z with ${text}`,
          { node: id, exchange },
        );
    }
    yield "GET z returned 20 on every node. Before serving a read, the leader confirms with a majority that it is still the leader.";
  },
};

export const powerFailure: Scenario = {
  name: "restart",
  about: ["survives-restart"],
  question: "All three nodes crash at once. Is every committed write still there?",
  withoutWrites: "All three nodes crash at once. Do they remember their terms?",
  obstacle: (_, { isInMemory }) =>
    isInMemory && "the lab was run with --in-memory, which allows a node to lose its state on restart",
  async *run(cluster, program) {
    yield* untilSeen(cluster, (round) => crashAll(cluster, program, round));
  },
};

async function* crashAll(cluster: LabCluster, program: Program, round: number): LabRound {
  const { observer, findings } = cluster;
  // Write once more, to test that the program saves its log on every append. An entry from before a term change does not
  // prove that, because the term change may have saved it.
  const last = await cluster.write(keyIn(round, "last"), 4);
  const { log, isLogInferred } = await cluster.converge();
  await observer.watchFor(SAVED_WITHIN_MS);
  const isSameTerm = last === null || IDS.every((id) => observer.last.get(id)!.term === last.leader.term);
  await Promise.all(IDS.map((id) => cluster.crash(id)));
  cluster.loss = null;
  const started = await restart(cluster, IDS, program);
  yield "The lab killed and restarted all nodes.";
  if (cluster.loss) throw cluster.loss;
  // A candidate has raised its term since the start, and so no longer shows the term that it had saved.
  const showsTerm = hasSeen(cluster, "term");
  if (showsTerm && started.some(({ role }) => role !== "Candidate")) findings.evidence.add("term restored");
  if (last !== null && isSameTerm && hasSeen(cluster, "log")) findings.evidence.add("log restored");
  if (cluster.writes.length > 0 && log?.length && !isLogInferred)
    yield "Each node had all committed writes before it could contact a peer, so it loaded them from its own disk.";
  yield await electionStory(cluster, await cluster.leader());
  const write = await cluster.write(keyIn(round, "end"), 1);
  const leader = await cluster.converge();
  requireSeenWrites(cluster);
  if (write) yield agreement(cluster, leader);
  return (isSameTerm || hasSeen(cluster, "log restored")) && hasSeen(cluster, showsTerm && "term restored");
}

function agreement({ findings }: LabCluster, { log, commitIndex, isLogInferred }: Sample): string {
  if (isLogInferred && log !== null) return `Based on their RPCs, all nodes have ${logText(log)}.`;
  const isCommitSame = commitIndex !== null && !findings.hasCommitLag;
  const shown = [log && `the log ${logText(log)}`, isCommitSame && `commitIndex ${commitIndex}`];
  const text = shown.filter(Boolean).join(" and ");
  return text === "" ? "The lab cannot see the nodes' logs." : `All nodes report ${text}.`;
}
