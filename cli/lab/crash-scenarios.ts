import type { LabCluster } from "./cluster.ts";
import { electedAt, electionStory } from "./election-story.ts";
import { IDS } from "./harness/harness.ts";
import { LabViolation, LeftOut } from "./rules.ts";
import type { Program, Scenario } from "./scenario.ts";
import { othersThan } from "./scenario.ts";
import type { Sample } from "./status.ts";
import { duration, inTerm, logText } from "./words.ts";

/** The scenarios in which the network works. Each goes on with the cluster that the one before has left. */

/** A node may show an entry that is still on its way to the disk. */
const SAVED_WITHIN_MS = 500;

const election: Scenario = {
  title: "Normal election",
  question: "Three nodes start as followers. Which one wins, in which term, and why?",
  async *run(cluster) {
    const first = await cluster.start(IDS);
    noteGaps(cluster, first);
    const leader = await cluster.leader(2 * cluster.observer.patienceMs);
    cluster.electionTook(electedAt(cluster, leader) - Math.max(...first.map(({ atMs }) => atMs)));
    yield await electionStory(cluster, leader);
    yield `It was leader ${duration(electedAt(cluster, leader))} after the start. ${othersThan(leader.id).join(" and ")} stay followers as long as its heartbeats come.`;
  },
};

function noteGaps(cluster: LabCluster, samples: readonly Sample[]): void {
  const gaps = {
    term: "one leader in a term",
    log: "what the logs hold",
    commitIndex: "what the nodes call committed",
  };
  for (const [field, what] of Object.entries(gaps)) {
    if (samples.some((sample) => sample[field as keyof typeof gaps] === null))
      cluster.notes.add(`Left out, because /status has no "${field}": ${what}.`);
  }
  if (!samples.some(({ log }) => log?.some(({ cmd }) => /\bSET\b/i.test(cmd)))) return;
  cluster.useOwnKeys();
  cluster.notes.add(
    "The nodes began with entries of an earlier run, and with any damage in them. For a fresh start remove the program's files, or run it in an empty folder: begin the command with cd {dir}.",
  );
}

const replication: Scenario = {
  title: "Replication",
  question: "A client sends a write to the leader. When is it committed, and who has it?",
  async *run(cluster) {
    const { command, leader, tookMs } = await cluster.neededWrite("x", 5);
    yield `${leader.id} took ${command}${inTerm(leader.term)} and confirmed it after ${duration(tookMs)}. A leader appends a write, sends it to the followers by AppendEntries, and commits it when a majority has it.`;
    yield agreement(await cluster.converge());
    cluster.observer.safety.checkCommits();
  },
};

const leaderFailure: Scenario = {
  title: "Leader failure",
  question: "The leader crashes. How long is there none, and who leads then?",
  async *run(cluster) {
    const old = await cluster.leader();
    await cluster.crash(old.id);
    const crashedMs = cluster.now;
    yield `${old.id}, the leader${inTerm(old.term)}, was crashed.`;
    const leader = await cluster.leader();
    cluster.electionTook(electedAt(cluster, leader) - crashedMs);
    yield `There was no leader for ${duration(cluster.electionMs)}. ${await electionStory(cluster, leader, old.id)}`;
    const write = await cluster.write("y", 10);
    await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command}: two nodes of three are enough.`;
  },
};

const followerFailure: Scenario = {
  title: "Follower failure",
  question: "A follower crashes and misses a write. Does the cluster go on, and does the follower catch up?",
  async *run(cluster, program) {
    const old = IDS.find((id) => cluster.observer.journal.phaseOf(id).state === "Down")!;
    yield `First the old leader ${old} was started again.`;
    const leader = await comeBack(cluster, program, old);
    const follower = othersThan(leader.id).find((id) => id !== old)!;
    await cluster.crash(follower);
    yield `When it had caught up, the follower ${follower} was crashed.`;
    const write = await cluster.write("z", 20);
    const now = await cluster.converge();
    if (write) yield `${write.leader.id} committed ${write.command} without it.`;
    if (now.term === leader.term) yield "No election was needed, because the leader still had a majority.";
    const startedMs = cluster.now;
    await comeBack(cluster, program, follower);
    yield `${follower} was started again, and had caught up ${duration(cluster.now - startedMs)} later. A leader goes on calling a follower, and sends all after the last entry that they share.`;
  },
};

/** Restarts a node. Lost entries are no failure here if it catches up. If it does not, the loss is named as the cause. */
async function comeBack(cluster: LabCluster, { isInMemory }: Program, id: string): Promise<Sample> {
  await cluster.restart([id]);
  return await cluster.converge().catch((error: unknown) => {
    if (
      !(error instanceof LabViolation) ||
      error.rule !== "catches-up" ||
      isInMemory ||
      cluster.loss === null
    )
      throw error;
    throw new LabViolation(cluster.loss.rule, `${cluster.loss.message}; then ${error.message}`);
  });
}

const reads: Scenario = {
  title: "Reads",
  question: "Do all nodes hold the same after these crashes?",
  async *run(cluster, { isOwn }) {
    const leader = await cluster.converge();
    if (!leader.log?.length) throw new LeftOut("/status shows no entries");
    yield agreement(leader);
    if (!isOwn) return;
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

export const firstScenarios: Scenario[] = [election, replication, leaderFailure, followerFailure, reads];

export const powerFailure: Scenario = {
  title: "Restart of all nodes",
  question: "All three crash at once. Is every committed write still there?",
  async *run(cluster, { isInMemory }) {
    if (isInMemory) throw new LeftOut("--in-memory allows a node to forget");
    // Older entries may have been saved along with a new term. This one shows whether appending saves.
    await cluster.write("last", 4);
    const { log } = await cluster.converge();
    await cluster.observer.watchFor(SAVED_WITHIN_MS);
    await Promise.all(IDS.map((id) => cluster.crash(id)));
    cluster.loss = null;
    await cluster.restart(IDS);
    yield "All nodes were crashed and started again.";
    if (cluster.loss) throw cluster.loss;
    if (log?.length)
      yield "Each had all committed writes before it could ask another node, so they were on its own disk.";
    yield await electionStory(cluster, await cluster.leader());
    await cluster.write("end", 1);
    yield agreement(await cluster.converge());
  },
};

function agreement({ log, commitIndex }: Sample): string {
  const shown = [log && `the log ${logText(log)}`, commitIndex !== null && `commitIndex ${commitIndex}`];
  const text = shown.filter(Boolean).join(" and ");
  return text === "" ? "What the nodes hold cannot be seen." : `All nodes show ${text}.`;
}
