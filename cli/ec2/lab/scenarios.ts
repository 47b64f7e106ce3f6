import { durationText } from "../../../shared/text/duration-text.ts";
import { LabViolation, LeftOut } from "../../lab/evidence/rules.ts";
import type { Sample } from "../../lab/evidence/status.ts";
import { inTerm, shortened } from "../../lab/evidence/words.ts";
import { election, followerFailure, leaderFailure, reads, replication } from "../../lab/scenarios/crashes.ts";
import { candidacy, electionText } from "../../lab/scenarios/election-story.ts";
import type { Scenario } from "../../lab/scenarios/scenario.ts";
import type { AcknowledgedWrite, InstanceCluster } from "./instance-cluster.ts";
import type { LabPair } from "./keys.ts";
import type { InstanceLogLine } from "./node-log.ts";
import { isKill, isStart, lineOfRole, loggedPattern, roleIn } from "./node-log.ts";

/**
 * The first five scenarios of the lab, on instances. Each acts first, and then tells what happened from the nodes' logs. The
 * lab's own clock would mostly measure Systems Manager.
 */

export interface ScenarioStory {
  readonly sentences: readonly string[];
  /** The log lines from which the sentences have their times and causes. */
  readonly lines: readonly InstanceLogLine[];
}

export interface InstanceScenario extends Pick<Scenario, "name" | "question"> {
  /** `pairs` are the lab's x, y and z. Throws a LabViolation or LeftOut. */
  run(cluster: InstanceCluster, pairs: readonly LabPair[]): Promise<ScenarioStory>;
}

/** Lines this close to an election belong to it: the starts before it, and the followers' lines after it. */
const AROUND_ELECTION_MS = 60_000;
/** systemd logs a kill after it has sent the signal, so on a busy instance that line may come after its effects. */
const SIMULTANEOUS_MS = 500;

const lastElection: InstanceScenario = {
  name: election.name,
  question: "Which node won the last election, in which term, and why?",
  async run(cluster) {
    const leader = await cluster.leader();
    const past = await cluster.readPastElections();
    const won = lineOfRole(past, leader, "Leader");
    const others = cluster.ids.filter((id) => id !== leader.id);
    const followers = `${others.join(" and ")} remain followers while they receive its heartbeats.`;
    const hasEntries = (leader.commitIndex ?? -1) >= 0;
    const before = `This election took place before the lab began${hasEntries ? `, as did the writes up to log index ${leader.commitIndex}` : ""}.`;
    if (won === undefined)
      return { sentences: [electionOf(past, leader, others), followers, before], lines: [] };
    return {
      sentences: [
        electionOf(past, leader, others),
        `It has been the leader since ${utcText(won.epochMs)}. ${followers}`,
        before,
      ],
      lines: past.filter(({ epochMs }) => Math.abs(epochMs - won.epochMs) < AROUND_ELECTION_MS),
    };
  },
};

const replicate: InstanceScenario = {
  name: replication.name,
  question: replication.question,
  async run(cluster, [x]) {
    const write = await cluster.write(x!);
    const isShown = await cluster.catchUp();
    const lines = await cluster.readNewLines();
    const rule =
      "The leader appends a write, sends it to the followers with AppendEntries, and commits it when a majority has it.";
    return { sentences: [`${committedText(lines, write)}. ${rule}`, agreement(cluster, isShown)], lines };
  },
};

const crashLeader: InstanceScenario = {
  name: leaderFailure.name,
  question: leaderFailure.question,
  async run(cluster, [, y]) {
    const old = await cluster.leader();
    await cluster.crash(old.id);
    const leader = await cluster.leader();
    cluster.showStatuses();
    const write = await cluster.write(y!);
    const wasAlone = !(await cluster.isBackEarly(old.id));
    await cluster.start(old.id);
    const isShown = await cluster.catchUp();
    await cluster.leader();
    const lines = await cluster.readNewLines();
    const killed = lines.find((line) => line.id === old.id && isKill(line));
    const elected = lines.find((line) => roleIn(line)?.state === "Leader" && line.id !== old.id);
    if (killed && elected && elected.epochMs < killed.epochMs - SIMULTANEOUS_MS) {
      throw new LeftOut(`${old.id} had already lost leadership when it was killed`);
    }
    const winner = elected === undefined ? leader : { id: elected.id, term: roleIn(elected)!.term };
    const voters = cluster.ids.filter((id) => id !== old.id && id !== winner.id);
    const gapMs = between(killed, elected);
    const sentences = [
      `${old.id}, the leader${inTerm(old.term)}, was stopped with kill -9.`,
      `${gapMs === null ? "" : `There was no leader for ${durationText(gapMs)}. `}${electionOf(lines, winner, voters)}`,
      `${committedText(lines, write)}${wasAlone ? ": two of three nodes are enough" : ""}.`,
      `${returnText(lines, old.id, write)} ${agreement(cluster, isShown)}`,
    ];
    return { sentences, lines };
  },
};

const crashFollower: InstanceScenario = {
  name: followerFailure.name,
  question: followerFailure.question,
  async run(cluster, [, , z]) {
    const before = await cluster.leader();
    const follower = cluster.ids.findLast((id) => id !== before.id)!;
    await cluster.crash(follower);
    const write = await cluster.write(z!);
    if (await cluster.isBackEarly(follower)) {
      await cluster.start(follower);
      throw new LeftOut(
        `Systems Manager was so slow that ${follower}'s timer had restarted it before the write`,
      );
    }
    await cluster.catchUp();
    cluster.showStatuses();
    await cluster.start(follower);
    const isShown = await cluster.catchUp();
    await cluster.leader();
    const lines = await cluster.readNewLines();
    const sentences = [
      `The follower ${follower} was stopped with kill -9.`,
      `${committedText(lines, write)}, without ${follower}.`,
      ...(write.term === before.term
        ? ["No election was needed, because the leader still had a majority."]
        : []),
      `${returnText(lines, follower, write)} The leader keeps retrying a follower that is down, ` +
        "and sends it the missing entries when it returns.",
      agreement(cluster, isShown),
    ];
    return { sentences, lines };
  },
};

const readEverywhere: InstanceScenario = {
  name: reads.name,
  question: "Does a read at any node return the last committed write?",
  async run(cluster) {
    const write = cluster.writes.at(-1)!;
    const { key, value, command } = write;
    const isShown = await cluster.catchUp();
    let hasLaterWrites = false;
    for (const id of cluster.ids) {
      const read = await cluster.get(id, key);
      hasLaterWrites ||= read.index > write.index;
      if (read.value === value) continue;
      const answer = `${id} responded to GET ${key} with ${shortened(JSON.stringify(read.value ?? null), 60)}`;
      // A value may be newer than the index in its response, so only a second read covers the write that changed it.
      if ((await cluster.get(id, key)).index > write.index)
        throw new LeftOut(`another client wrote after ${command}, and ${answer}`);
      const evidence = `${answer}, although ${command} was committed at index ${write.index}`;
      throw new LabViolation("keeps-committed", evidence, { node: id });
    }
    const sentences = [
      `GET ${key} returned ${value} on every node: ${cluster.ids.join(", ")}.`,
      "Reads do not add log entries. Before each read is served, the leader confirms its leadership with a majority.",
      agreement(cluster, isShown),
      ...(hasLaterWrites
        ? ["Other clients have written since, so the logs below may end at different entries."]
        : []),
    ];
    return { sentences, lines: [] };
  },
};

export const SCENARIOS: readonly InstanceScenario[] = [
  lastElection,
  replicate,
  crashLeader,
  crashFollower,
  readEverywhere,
];

function electionOf(
  lines: readonly InstanceLogLine[],
  leader: Pick<Sample, "id" | "term">,
  others: readonly string[],
): string {
  const own = lines.filter(({ id }) => id === leader.id).map(({ text }) => text);
  const told = candidacy(own, leader.term);
  if (told !== undefined) {
    const text = electionText(leader, others, told);
    return text.includes("received no heartbeat")
      ? text
      : `${text} (Nodes print "Timeout" whenever they become candidates.)`;
  }
  return `${leader.id} is the leader${inTerm(leader.term)}. The journal on its instance has no log lines from that election.`;
}

/** A busy node logs a summary in place of single entries. The time is then unknown, and is left out. */
function committedText(
  lines: readonly InstanceLogLine[],
  { command, leader, term, index }: AcknowledgedWrite,
): string {
  const own = lines.filter(({ id }) => id === leader);
  const tookMs = between(
    own.findLast(({ text }) => new RegExp(`Append log entry ${loggedPattern(command)}$`).test(text)),
    own.find(({ text }) => text.endsWith(`Entry committed (index=${index})`)),
  );
  const took = tookMs === null ? "" : `, ${durationText(tookMs)} after appending it`;
  return `The leader ${leader} committed ${command} at index ${index}${inTerm(term)}${took}`;
}

function returnText(lines: readonly InstanceLogLine[], id: string, { command }: AcknowledgedWrite): string {
  const own = lines.filter((line) => line.id === id);
  const tookMs = between(
    own.findLast(isStart),
    own.findLast(({ text }) => new RegExp(`\\] Apply (.* )?${loggedPattern(command)}$`).test(text)),
  );
  return `${id} was restarted and ${tookMs === null ? "caught up" : `applied ${command} within ${durationText(tookMs)} of opening its port`}.`;
}

function agreement({ writes }: InstanceCluster, isShown: boolean): string {
  if (isShown) return `All nodes show ${writes.map(({ command }) => command).join(", ")} as committed.`;
  return `The commitIndex of all nodes has reached ${writes.at(-1)!.index}. Their /status no longer shows all of the lab's entries, because it lists only the newest ones.`;
}

/** The time from one line to another, or null if one is missing. It is never negative, although two clocks may differ. */
function between(first: InstanceLogLine | undefined, second: InstanceLogLine | undefined): number | null {
  return first && second ? Math.max(0, second.epochMs - first.epochMs) : null;
}

export function utcText(epochMs: number): string {
  return `${new Date(epochMs).toISOString().replace("T", " ").slice(0, -1)} UTC`;
}
