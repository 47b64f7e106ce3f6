import type { LabCluster } from "./cluster.ts";
import { leaderOf } from "./convergence.ts";
import { electedAt, electionStory } from "./election-story.ts";
import { IDS } from "./harness/harness.ts";
import { restart } from "./restarts.ts";
import { LabViolation, LeftOut, NoCalls } from "./rules.ts";
import type { Program, Scenario } from "./scenario.ts";
import { othersThan } from "./scenario.ts";
import type { Sample } from "./status.ts";
import { duration, inTerm, logText, seconds } from "./words.ts";

/** The scenarios in which the network works. Each goes on with the cluster that the one before has left. */

/** A node may show an entry that is still on its way to the disk. */
const SAVED_WITHIN_MS = 500;
/** From a candidate's new term to its first call. */
const CALLS_WITHIN_MS = 1000;

export const election: Scenario = {
  title: "Normal election",
  question: "Three nodes start as followers. Which one wins, in which term, and why?",
  async *run(cluster) {
    const startedMs = cluster.now;
    let answeredMs = startedMs;
    const leader = await cluster.found(async (first) => {
      answeredMs = cluster.now;
      await awaitCalls(cluster, first);
      noteGaps(cluster, first);
    });
    cluster.electionTook(electedAt(cluster, leader) - answeredMs);
    yield await electionStory(cluster, leader);
    yield `It was leader ${duration(electedAt(cluster, leader) - startedMs)} after the start. ${othersThan(leader.id).join(" and ")} stay followers as long as its heartbeats come.`;
  },
};

/**
 * Waits for the first sign that the nodes reach each other. Throws `NoCalls` without one, unless /status shows that no node
 * has even tried.
 */
async function awaitCalls(cluster: LabCluster, first: readonly Sample[]): Promise<void> {
  const { observer, findings, harness } = cluster;
  if (harness.openOnly === undefined) return;
  const { traffic, journal, patienceMs } = observer;
  const sinceMs = cluster.now;
  const needsRpcs = first.some(({ isRoleInferred }) => isRoleInferred);
  const isReached = (samples: readonly Sample[]) =>
    needsRpcs
      ? traffic.calls.some(({ request }) => request.type !== "other")
      : traffic.isAny || leaderOf(samples) !== undefined;
  const hasTried = (samples: readonly Sample[]) =>
    samples.some(({ term }, at) => (term ?? 0) > (first[at]!.term ?? 0)) ||
    journal.lines.some(({ id, atMs, text }) => id !== null && atMs > sinceMs && /candidate/i.test(text));
  // The search for another form of the peers tries the template's too, so it may begin early.
  const isEarly = findings.mayTryPeerForms;
  await observer.until(
    (samples) => isReached(samples) || hasTried(samples),
    isEarly ? patienceMs / 2 : patienceMs,
  );
  if (await observer.until(isReached, isEarly ? CALLS_WITHIN_MS : patienceMs)) return;
  if (traffic.isAny) {
    if (await observer.until(isReached, patienceMs)) return;
    throw new NoCalls(
      "the program has no GET /status, and the lab cannot read its calls as RequestVote and AppendEntries in JSON",
    );
  }
  const hasStood = journal.phases.some(
    ({ state, atMs }) => state !== "Follower" && state !== "Down" && atMs >= first[0]!.askedMs,
  );
  if (
    isEarly ||
    needsRpcs ||
    hasStood ||
    [...observer.last.values()].some(({ role }) => role !== "Follower")
  ) {
    throw new NoCalls(
      "no call of a node reached a peer. Check that the nodes call the addresses that the command gives them",
    );
  }
  findings.timedOut.add("elects-leader");
  throw new LabViolation(
    "elects-leader",
    `no leader within ${seconds(cluster.now - sinceMs)}: no node became a candidate`,
    {
      text: "No node called a peer.",
      hint: "Look at the election timer: it must be started, and a follower that hears no leader must become a candidate. An exception may have ended its thread.",
    },
  );
}

function noteGaps({ findings: { notes } }: LabCluster, samples: readonly Sample[]): void {
  const logs = "A log in this report has only the lab's writes that the node sent or accepted.";
  if (samples.some(({ isRoleInferred }) => isRoleInferred)) {
    notes.add(
      `The program has no GET /status with a state, so the lab judged the calls between its nodes. A node that is cut off is not seen. ${logs}`,
    );
    return;
  }
  if (samples.some(({ term }) => term === null))
    notes.add('Left out, because /status has no "term": one leader in a term.');
  if (samples.some(({ isLogInferred }) => isLogInferred))
    notes.add(`/status has no "log", so the lab judged the logs by the calls between the nodes. ${logs}`);
  if (samples.some(({ commitIndex }) => commitIndex === null)) {
    notes.add('Left out, because /status has no "commitIndex": what the nodes call committed.');
  }
}

export const replication: Scenario = {
  title: "Replication",
  question: "A client sends a write to the leader. When is it committed, and who has it?",
  withoutWrites: "Does the leader take a command?",
  async *run(cluster) {
    const { command, leader, tookMs } = await cluster.neededWrite("x", 5);
    yield `${leader.id} took ${command} at POST ${cluster.findings.sender.route}${inTerm(leader.term)}, and confirmed it after ${duration(tookMs)}. A leader appends a write, sends it to the followers by AppendEntries, and commits it when a majority has it.`;
    yield agreement(await cluster.converge());
    cluster.observer.safety.checkCommits();
  },
};

const leaderFailure: Scenario = {
  title: "Leader failure",
  question: "The leader crashes. How long is there none, and who leads then?",
  async *run(cluster) {
    const old = await cluster.leader();
    const crashedMs = cluster.now;
    await cluster.crash(old.id);
    yield `${old.id}, the leader${inTerm(old.term)}, was crashed.`;
    const leader = await cluster.leader();
    cluster.electionTook(electedAt(cluster, leader) - crashedMs);
    yield `There was no leader for ${duration(cluster.findings.electionMs)}. ${await electionStory(cluster, leader, old.id)}`;
    const write = await cluster.write("y", 10);
    await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command}: two nodes of three are enough.`;
  },
};

const followerFailure: Scenario = {
  title: "Follower failure",
  question: "A follower crashes and misses a write. Does the cluster go on, and does the follower catch up?",
  withoutWrites: "A follower crashes. Does the leader stay, and does the follower follow it again?",
  async *run(cluster, program) {
    const old = IDS.find((id) => cluster.observer.journal.phaseOf(id).state === "Down");
    if (old !== undefined) yield `First the old leader ${old} was started again.`;
    const leader = await (old === undefined ? cluster.converge() : comeBack(cluster, program, old));
    const follower = othersThan(leader.id).find((id) => id !== old)!;
    await cluster.crash(follower);
    yield `The follower ${follower} was crashed.`;
    const write = await cluster.write("z", 20);
    const now = await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command} without it.`;
    if (now.term === leader.term) yield "No election was needed, because the leader still had a majority.";
    const startedMs = cluster.now;
    await comeBack(cluster, program, follower);
    const later = `${duration(cluster.now - startedMs)} later`;
    yield write
      ? `${follower} was started again, and had caught up ${later}. A leader goes on calling a follower, and sends all after the last entry that they share.`
      : `${follower} was started again, and followed the leader ${later}.`;
  },
};

/** Restarts a node. Lost entries are no failure here if it catches up. If it does not, the loss is named as the cause. */
async function comeBack(cluster: LabCluster, program: Program, id: string): Promise<Sample> {
  await restart(cluster, [id], program);
  return await cluster.converge().catch((error: unknown) => {
    if (
      !(error instanceof LabViolation) ||
      error.rule !== "catches-up" ||
      program.isInMemory ||
      cluster.loss === null
    )
      throw error;
    throw new LabViolation(cluster.loss.rule, `${cluster.loss.message}; then ${error.message}`);
  });
}

const reads: Scenario = {
  title: "Reads",
  question: "Do all nodes hold the same log?",
  async *run(cluster, { isOwn }) {
    const leader = await cluster.converge();
    if (!leader.log?.length) throw new LeftOut("the lab sees no entries");
    yield agreement(leader);
    if (!isOwn) return;
    if (!cluster.writes.some(({ command }) => command === "SET z=20")) await cluster.write("z", 20);
    for (const id of IDS) {
      const { outcome, result, text } = await cluster.send(id, "GET z");
      if (result !== "20")
        throw new LabViolation(
          outcome === "failed" ? "serves" : "keeps-committed",
          `${id} answered GET z with ${text}`,
        );
    }
    yield "GET z gave 20 at every node. Before a read, the leader asks a majority whether it still leads.";
  },
};

export const laterScenarios: Scenario[] = [leaderFailure, followerFailure, reads];

export const powerFailure: Scenario = {
  title: "Restart of all nodes",
  question: "All three crash at once. Is every committed write still there?",
  withoutWrites: "All three crash at once. Do they remember their terms?",
  obstacle: (_, { isInMemory }) =>
    isInMemory && "the lab was run with --in-memory, which allows a node to forget",
  async *run(cluster, program) {
    // Older entries may have been saved along with a new term. This one shows whether appending saves.
    await cluster.write("last", 4);
    const { log, isLogInferred } = await cluster.converge();
    await cluster.observer.watchFor(SAVED_WITHIN_MS);
    await Promise.all(IDS.map((id) => cluster.crash(id)));
    cluster.loss = null;
    await restart(cluster, IDS, program);
    yield "All nodes were crashed and started again.";
    if (cluster.loss) throw cluster.loss;
    if (cluster.writes.length > 0 && log?.length && !isLogInferred)
      yield "Each had all committed writes before it could ask another node, so they were on its own disk.";
    yield await electionStory(cluster, await cluster.leader());
    const write = await cluster.write("end", 1);
    const leader = await cluster.converge();
    if (write) yield agreement(leader);
  },
};

function agreement({ log, commitIndex, isLogInferred }: Sample): string {
  if (isLogInferred && log !== null) return `By their calls, all nodes have ${logText(log)}.`;
  const shown = [log && `the log ${logText(log)}`, commitIndex !== null && `commitIndex ${commitIndex}`];
  const text = shown.filter(Boolean).join(" and ");
  return text === "" ? "What the nodes hold cannot be seen." : `All nodes show ${text}.`;
}
