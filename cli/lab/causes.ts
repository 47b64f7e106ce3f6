import type { EndedCall } from "./calls/traffic.ts";
import type { LabCluster } from "./cluster.ts";
import { IDS } from "./harness/harness.ts";
import type { Cause, RuleName } from "./rules.ts";
import type { Sample } from "./status.ts";
import { entriesOf, indexOf, isCommand, lacks, logEnd } from "./status.ts";
import { entryText, inTerm, seconds } from "./words.ts";

/** Finds in the calls between the nodes why a rule was broken. Nothing here makes a scenario fail. */

type CauseFinder = (cluster: LabCluster) => Cause | undefined;

const IN_LOGS: readonly CauseFinder[] = [voteForOldLog, faultyAppend];

const FINDERS: Partial<Record<RuleName, readonly CauseFinder[]>> = {
  "one-leader": [doubleVote, voteForOldLog, leaderWithoutVote],
  "elects-leader": [doubleVote, failedElections],
  "leader-is-complete": [voteForOldLog],
  "keeps-committed": IN_LOGS,
  "logs-match": IN_LOGS,
  "catches-up": IN_LOGS,
};

export function findCause(cluster: LabCluster, rule: RuleName): Cause | undefined {
  for (const find of FINDERS[rule] ?? []) {
    const cause = find(cluster);
    if (cause !== undefined) return cause;
  }
  return undefined;
}

function doubleVote({ observer: { traffic } }: LabCluster): Cause | undefined {
  const [first, second] = traffic.doubleVote() ?? [];
  if (first === undefined || second === undefined) return undefined;
  const text = `${first.to} gave its vote${inTerm(first.request.term)} to ${first.from} at ${seconds(first.endMs)}, and to ${second.from} at ${seconds(second.endMs)}.`;
  if (traffic.startedAt(first.to) > first.endMs) {
    return { rule: "survives-restart", text: `${text} It was restarted in between.` };
  }
  const hint = `In the handler of ${second.request.route}, grant a vote only if votedFor is empty or this candidate, and set votedFor then. Only a higher term may clear it, not a heartbeat.`;
  return { rule: "one-leader", text, hint };
}

function leaderWithoutVote({ observer: { traffic, last } }: LabCluster): Cause | undefined {
  const leader = [...last.values()].find(
    ({ id, role, term }) => role === "Leader" && traffic.votesFor(id, term).length === 0,
  );
  if (leader === undefined || traffic.votes.length === 0) return undefined;
  return {
    text: `No node gave ${leader.id} its vote${inTerm(leader.term)}.`,
    hint: "Look where the candidate counts votes. It needs 2 of 3, so it must count against the whole cluster, and only replies that grant the vote in its present term.",
  };
}

function failedElections({ observer: { traffic, safety } }: LabCluster): Cause | undefined {
  const requests = traffic.ofType("vote").slice(-6);
  const last = requests.at(-1);
  if (last === undefined) return undefined;
  const { route } = last.request;
  const wasted = requests.filter(({ reply, request }) => reply?.isYes && !safety.leaders.has(request.term!));
  if (wasted.length > 2) {
    const { from, to, request } = wasted[0]!;
    return {
      text: `${to} gave ${from} its vote${inTerm(request.term)}, which made a majority, but ${from} was not seen to lead.`,
      hint: `Look where the candidate counts the replies of ${route}: its own vote counts, and 2 of 3 are enough. Then it must send heartbeats at once, and more often than the shortest election timeout.`,
    };
  }
  if (requests.length < 6 || requests.some(({ reply }) => reply?.isYes !== false)) return undefined;
  return {
    text: `The last ${requests.length} requests for a vote were refused, the last by ${last.to}${inTerm(last.request.term)}.`,
    hint: `In the handler of ${route}, a higher term must clear votedFor before the vote is decided. Election timeouts must be random.`,
  };
}

function voteForOldLog({ observer, writes }: LabCluster): Cause | undefined {
  for (const { call, voter, candidate } of observer.votes.toReversed()) {
    const misses = (sample: Sample, command: string) =>
      sample.log !== null && indexOf(sample, command) === null;
    const now = observer.last.get(call.from)!;
    const missed = writes.find(
      ({ command }) => indexOf(voter, command) !== null && misses(candidate, command) && misses(now, command),
    );
    if (missed === undefined) continue;
    const { route, term, lastLogIndex, lastLogTerm } = call.request;
    const isNamed = lastLogIndex !== null || lastLogTerm !== null;
    return {
      rule: "leader-is-complete",
      text: `${call.to} gave its vote${inTerm(term)} to ${call.from}, whose log ${endOf(candidate)}, while its own ${endOf(voter)}. ${call.from} lacked ${missed.command}.`,
      hint: `${isNamed ? "In" : "Send lastLogIndex and lastLogTerm with the request for a vote. Then, in"} the handler of ${route}, refuse a candidate whose last entry has a lower term than the node's own, or the same term and a lower index.`,
    };
  }
  return undefined;
}

function endOf(sample: Sample): string {
  const term = sample.log?.at(-1)?.term ?? null;
  if (logEnd(sample) === 0) return "is empty";
  return `ends at ${logEnd(sample) - 1}${term === null ? "" : ` (term ${term})`}`;
}

/** Follows the first write that a follower lacks, or has in the wrong place. */
function faultyAppend({ observer, writes, connectedIds }: LabCluster): Cause | undefined {
  const nodes = IDS.flatMap((id) => (connectedIds.includes(id) && observer.last.get(id)) || []);
  const leader = nodes
    .filter(({ role }) => role === "Leader")
    .sort((a, b) => (b.term ?? 0) - (a.term ?? 0))[0];
  if (leader === undefined || observer.traffic.ofType("append").length === 0) return undefined;
  // A follower with a wrong entry comes before one that may only be late.
  const conflicts = (node: Sample) => Number(entriesOf(node).some((one) => lacks(leader, ...one)));
  const followers = nodes
    .filter((node) => node !== leader && node.log !== null)
    .sort((a, b) => conflicts(b) - conflicts(a));
  const appendsTo = (node: Sample) =>
    observer.traffic
      .appendsTo(node.id)
      .filter(
        ({ from, request, atMs }) => atMs <= node.atMs && from === leader.id && request.term === leader.term,
      );
  for (const { command } of writes) {
    const index = indexOf(leader, command);
    const node = followers.find((one) =>
      one.isLogInferred ? indexOf(one, command) === null : indexOf(one, command) !== index,
    );
    if (index === null || node === undefined) continue;
    const carrying = observer.traffic.ofType("append").filter((call) => placeIn(call, command) !== null);
    const sent = carrying.findLast(({ from }) => from === leader.id) ?? carrying.at(-1);
    return causeOfGap({
      leader,
      node,
      command,
      index,
      place: sent ? placeIn(sent, command) : null,
      calls: appendsTo(node),
    });
  }
  const behind = followers.find(
    ({ commitIndex, isLogInferred }) => !isLogInferred && (commitIndex ?? 0) < (leader.commitIndex ?? 0),
  );
  const call = behind && appendsTo(behind).at(-1);
  return behind && call && causeOfOldCommit(behind, call);
}

interface MissingWrite {
  readonly leader: Sample;
  readonly node: Sample;
  readonly command: string;
  /** Of the write in the leader's log, from 0. */
  readonly index: number;
  /** The same in the program's numbering. */
  readonly place: number | null;
  /** From this leader to the node. */
  readonly calls: readonly EndedCall[];
}

function causeOfGap(gap: MissingWrite): Cause {
  const { leader, node, command, place, calls } = gap;
  const last = calls.at(-1);
  if (last === undefined) {
    return {
      text: `Leader ${leader.id} has made no call that ${node.id} answered.`,
      hint: "The leader must go on calling a node that was away. An exception that is not caught may have ended its thread: look for one in what the nodes printed.",
    };
  }
  const { route, prevLogIndex } = last.request;
  const carrying = calls.filter((call) => carries(call, command));
  const confirmed = carrying.find(({ reply }) => reply?.isYes);
  if (confirmed !== undefined) return causeOfMisplacement(gap, confirmed);
  const unchecked = calls.find(
    ({ request, reply }) => reply?.isYes && place !== null && (request.prevLogIndex ?? -2) >= place,
  );
  if (unchecked !== undefined) {
    return {
      rule: "logs-match",
      text: `At ${seconds(unchecked.endMs)} ${node.id} accepted AppendEntries with prevLogIndex ${unchecked.request.prevLogIndex}, although it lacked ${command}, which is at ${place}. Without a refusal, ${leader.id} had no reason to send that entry.`,
      hint: `In the handler of ${route}, refuse the call unless the log has an entry at prevLogIndex with prevLogTerm. That holds for heartbeats too. The refusal makes the leader go back.`,
    };
  }
  if (carrying.length > 0) {
    return {
      text: `${leader.id} sent ${command} to ${node.id} ${carrying.length} times, and ${node.id} never confirmed it. The last call had ${placeText(prevLogIndex)}.`,
      hint: `After a refusal the leader must lower nextIndex until prevLogIndex names an entry that both have. The handler of ${route} must accept entries for an empty log.`,
    };
  }
  const refused = calls.filter(({ reply }) => reply?.isYes === false).length;
  return {
    rule: "catches-up",
    text: `${leader.id} made ${calls.length} calls to ${node.id}, and none carried ${command}. ${node.id} refused ${refused || "none"}. The last had ${placeText(prevLogIndex)}.`,
    hint:
      refused > 0
        ? `Look where the leader reads the reply of ${route}. After a refusal it must lower this follower's nextIndex, and send all entries from there on.`
        : `Look where the leader builds its calls to ${route}. Every call, a heartbeat too, must carry the entries from this follower's nextIndex on, with prevLogIndex and prevLogTerm.`,
  };
}

/** The follower has confirmed the write, and does not have it where the leader has. */
function causeOfMisplacement({ node, command, index }: MissingWrite, { request, endMs }: EndedCall): Cause {
  const confirmed = `At ${seconds(endMs)} ${node.id} confirmed ${command} for index ${index}`;
  const own = indexOf(node, command);
  const kept = node.log?.[index - node.logStart];
  if (own === null && kept !== undefined) {
    return {
      rule: "logs-match",
      text: `${confirmed}, but kept ${entryText(kept)} there.`,
      hint: `In the handler of ${request.route}, compare terms, not only lengths. An entry with the same index and another term must be removed, with all after it.`,
    };
  }
  return {
    rule: "logs-match",
    text: `${confirmed}, but ${own === null ? "did not append it" : `appended it at ${own}`}. The call had ${placeText(request.prevLogIndex)}.`,
    hint: `In the handler of ${request.route}, refuse the call unless the log has an entry at prevLogIndex with prevLogTerm. Put the entries directly after that one, not at the end of the log.`,
  };
}

function causeOfOldCommit({ id, commitIndex }: Sample, { from, request }: EndedCall): Cause | undefined {
  if (request.leaderCommit === null) return undefined;
  return {
    text: `The last AppendEntries of ${from} had leaderCommit ${request.leaderCommit}, and ${id} shows commitIndex ${commitIndex}.`,
    hint: `The handler of ${request.route} must raise commitIndex to leaderCommit, up to the last entry that the call confirms. That holds for heartbeats too.`,
  };
}

function carries({ request }: EndedCall, command: string): boolean {
  return request.entries.some((entry) => isCommand(entry, command));
}

/** The index that a call gives to a write. null: it does not carry the write, or has no prevLogIndex. */
function placeIn({ request }: EndedCall, command: string): number | null {
  const at = request.entries.findIndex((entry) => isCommand(entry, command));
  return at < 0 || request.prevLogIndex === null ? null : request.prevLogIndex + 1 + at;
}

function placeText(prevLogIndex: number | null): string {
  return prevLogIndex === null ? "no prevLogIndex" : `prevLogIndex ${prevLogIndex}`;
}
