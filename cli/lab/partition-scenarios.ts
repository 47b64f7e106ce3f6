import type { LabCluster } from "./cluster.ts";
import type { CommandAnswer } from "./command-sender.ts";
import { electedAt, electionStory } from "./election-story.ts";
import { LabViolation, LeftOut } from "./rules.ts";
import type { Scenario } from "./scenario.ts";
import { othersThan, passesTerm, timeoutMs } from "./scenario.ts";
import type { Sample } from "./status.ts";
import { indexOf } from "./status.ts";
import { duration, inTerm, seconds } from "./words.ts";

/** Calls over a cut link are refused at once, so a candidate has soon counted its votes. */
const COUNTED_WITHIN_MS = 400;

export const partitionedFollower: Scenario = {
  title: "Partitioned follower",
  question:
    "A follower runs, but no message reaches it. Does an election start, and what happens when the partition heals?",
  async *run(cluster) {
    const leader = await cluster.converge();
    const [id] = othersThan(leader.id);
    await cluster.isolate([id]);
    yield `The follower ${id} was cut off from both other nodes.`;
    const write = await cluster.write("p", 1);
    if (write) await cluster.converge();
    const hasStood = await passesTerm(cluster, id, leader.term, timeoutMs(cluster));
    cluster.findings.hasPreVote = !hasStood && !leader.isRoleInferred;
    if (hasStood) await cluster.observer.watchFor(COUNTED_WITHIN_MS);
    const alone = cluster.observer.last.get(id)!;
    if (write) {
      checkPartition([alone], write.command);
      yield `${write.leader.id} committed ${write.command} without it.`;
    }
    // It may have won an election in the very moment of the cut, but only that one.
    const othersKnowTerm = cluster.observer.journal.phases.some(
      (one) => one.id !== id && one.term === alone.term,
    );
    if (alone.role === "Leader" && !othersKnowTerm) {
      throw new LabViolation(
        "one-leader",
        `leader without a majority: ${id} leads${inTerm(alone.term)} at ${seconds(alone.atMs)}, although it reaches no other node`,
      );
    }
    if (!alone.isRoleInferred)
      yield alone.role === "Follower" && alone.term === leader.term
        ? `${id} started no election, and stayed a follower${inTerm(alone.term)}. That is what pre-vote does: a node raises its term only if a majority would vote for it.`
        : `${id} heard no heartbeat and started elections, the last${inTerm(alone.term)}. It won none: its own vote is no majority.`;
    const after = await heal(cluster);
    if (alone.isRoleInferred) checkElected(cluster, id);
    const healed = `When the partition healed, ${id} ${write ? "caught up" : "took part again"}.`;
    yield after.term === leader.term && after.id === leader.id
      ? `${healed} ${leader.id} stayed the leader${inTerm(after.term)}.`
      : `${healed} A higher term had made ${leader.id} step down, and ${after.id} was elected${inTerm(after.term)}.`;
  },
};

/** A node without /status shows only after the partition whether it has elected itself. */
function checkElected({ observer: { safety, traffic } }: LabCluster, id: string): void {
  if (traffic.votes.length === 0) return;
  for (const [term, leader] of safety.leaders) {
    if (leader.id !== id || traffic.votesFor(id, term).length > 0) continue;
    throw new LabViolation(
      "one-leader",
      `leader without a majority: ${id} leads${inTerm(term)} at ${seconds(leader.atMs)} without the vote of another node`,
    );
  }
}

export const partitionedLeader: Scenario = {
  title: "Partitioned leader",
  question:
    "The leader is cut off, and a client sends it a write. What becomes of the write, and of the leader?",
  withoutWrites: "The leader is cut off. Who leads then, and what becomes of the old leader?",
  async *run(cluster, { isOwn }) {
    const { leader: old, cutMs } = await cluster.isolateLeader();
    const command = cluster.command("lost", 1);
    let answer: CommandAnswer | undefined;
    const { takesWrites } = cluster;
    if (takesWrites && !isOwn) cluster.observer.excuse(old.id);
    // Raft Lite would hand the command to the next leader for as long as its client waits.
    const sending = takesWrites ? cluster.send(old.id, command, isOwn ? "?timeout=500ms" : "") : null;
    void sending?.then((given) => {
      answer = given;
    });
    yield `The leader ${old.id} was cut off from both other nodes${takesWrites ? `, and was sent ${command}` : ""}.`;
    const check = () => checkUncommitted(cluster, old, command, answer);
    await cluster.observer.until(
      (samples) => check() || samples.some(({ id, role }) => id !== old.id && role === "Leader"),
    );
    const leader = await cluster.leader();
    yield `The others had no leader for ${duration(Math.max(0, electedAt(cluster, leader) - cutMs))}. ${await electionStory(cluster, leader, old.id)}`;
    // A leader may give up waiting for its followers after a while, and commit all the same.
    await cluster.observer.until(() => check() || !takesWrites || answer !== undefined);
    const write = await cluster.write("kept", 2);
    await cluster.observer.until(() => check() || true);
    const alone = cluster.observer.last.get(old.id)!;
    const hasTaken = indexOf(alone, command) !== null;
    if (write) {
      yield `${old.id} ${hasTaken ? "had its write in its log, but could not commit it" : "did not commit its write"}: one node of three is no majority. Meanwhile ${write.leader.id} committed ${write.command}.`;
    }
    if (!alone.isRoleInferred)
      yield alone.role === "Leader"
        ? `${old.id} still took itself for the leader${inTerm(alone.term)}. That does no harm, as it reaches no majority.`
        : `${old.id} stepped down, because no majority answered its heartbeats.`;
    const after = await heal(cluster);
    const dropped =
      hasTaken && indexOf(after, command) === null
        ? ` ${command} was replaced; it had never been committed.`
        : "";
    yield `When the partition healed, ${old.id} saw the higher term and ${write ? `${after.isLogInferred ? "confirmed" : "took over"} the log of the majority` : "became a follower"}.${dropped}`;
  },
};

/** Throws if a leader that is cut off treats `command` as committed. */
function checkUncommitted(
  cluster: LabCluster,
  old: Sample,
  command: string,
  answer: CommandAnswer | undefined,
): false {
  const { last } = cluster.observer;
  const alone = last.get(old.id)!;
  const others = othersThan(old.id).map((id) => last.get(id)!);
  checkPartition(others, command);
  const claims = [
    cluster.callsCommitted(alone, command) && `raised its commitIndex to ${alone.commitIndex}`,
    answer?.outcome === "acknowledged" && `answered ${answer.text}`,
  ].filter(Boolean);
  if (claims.length === 0) return false;
  throw new LabViolation(
    "majority-commits",
    `commit without a majority: ${old.id} was cut off and alone had ${command}, but by ${seconds(cluster.now)} it had ${claims.join(" and ")}`,
  );
}

/** The program's nodes bypass the lab's links, so no partition can be made. */
export class Bypassed extends LeftOut {}

function checkPartition(otherSide: readonly Sample[], command: string): void {
  if (otherSide.every((sample) => indexOf(sample, command) === null)) return;
  throw new Bypassed(
    "the nodes reach each other by other addresses than those in {peers}, so the lab cannot cut them off",
  );
}

export async function heal(cluster: LabCluster): Promise<Sample> {
  await cluster.isolate([]);
  cluster.observer.excuse(null);
  return await cluster.converge();
}
