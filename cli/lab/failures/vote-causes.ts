import type { LabCluster } from "../cluster/cluster.ts";
import type { EndedRpc } from "../evidence/rpcs/traffic.ts";
import type { Cause } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { indexOf, logEnd } from "../evidence/status.ts";
import { inTerm, seconds } from "../evidence/words.ts";

/**
 * A tolerance for detecting split votes. A node that rejects a RequestVote counts as a rival candidate if the lab sees its
 * own RequestVote for that term at most this much later.
 */
const ASKS_WITHIN_MS = 100;

export function doubleVote({ observer: { traffic } }: LabCluster): Cause | undefined {
  const [first, second] = traffic.doubleVote() ?? [];
  if (first === undefined || second === undefined) return undefined;
  const text = `${first.to} voted twice${inTerm(first.request.term)}: for ${first.from} at ${seconds(first.endMs)} and for ${second.from} at ${seconds(second.endMs)}.`;
  if (traffic.startedAt(first.to, second.endMs) > first.endMs) {
    return { rule: "survives-restart", text: `${text} It was restarted in between.`, rpcs: [first, second] };
  }
  const hint = `In the ${second.request.route} handler, grant a vote only if votedFor is empty or equals this candidate, and then set votedFor. Only a higher term may clear it, not a heartbeat.`;
  return { rule: "one-leader", text, hint, rpcs: [first, second] };
}

/** Detects a candidate that also voted for another node in its term. Its vote for itself is inferred from its RequestVote. */
export function voteOfCandidate({ observer: { traffic } }: LabCluster): Cause | undefined {
  const requests = traffic.ofType("vote");
  for (const vote of traffic.votes.toReversed()) {
    const { from, to, request, endMs } = vote;
    const own = requests.find((rpc) => rpc.from === to && rpc.request.term === request.term);
    if (own === undefined || from === to) continue;
    const [firstMs, lastMs] = [Math.min(own.atMs, endMs), Math.max(own.atMs, endMs)];
    if (traffic.startedAt(to, lastMs) > firstMs) continue;
    return {
      text: `${to} voted twice${inTerm(request.term)}: for itself at ${seconds(own.atMs)} and for ${from} at ${seconds(endMs)}. A candidate votes for itself.`,
      hint: `Set votedFor to the node's own ID when it becomes a candidate. In the ${request.route} handler, grant a vote only if votedFor is empty or equals this candidate.`,
      rpcs: [own, vote],
    };
  }
  return undefined;
}

export function leaderWithoutVote({ observer: { traffic, last } }: LabCluster): Cause | undefined {
  const leader = [...last.values()].find(
    ({ id, role, term }) => role === "Leader" && traffic.votesFor(id, term).length === 0,
  );
  if (leader === undefined || traffic.votes.length === 0) return undefined;
  return {
    text: `No node voted for ${leader.id}${inTerm(leader.term)}.`,
    hint: "Check how the candidate counts votes. It needs a majority of the whole cluster (2 of 3), and must count only replies that grant the vote in its current term.",
  };
}

/** Detects persistent split votes. Candidates of one term are right to reject each other, so the bug is in the election timer. */
export function splitVote({ observer, connectedIds, now }: LabCluster): Cause | undefined {
  const { traffic, journal, waitTimeoutMs } = observer;
  const requests = traffic.ofType("vote");
  const last = requests.at(-1);
  if (last?.reply?.isYes !== false) return undefined;
  const { term } = last.request;
  const phases = connectedIds.map((id) => journal.phaseOf(id));
  const sinceMs = Math.max(...phases.map(({ atMs }) => atMs));
  const isSplit =
    phases.every((phase) => phase.state === "Candidate" && (phase.term ?? term) === term) &&
    !traffic.votes.some(({ request }) => request.term === term);
  const termBeganMs = requests.find(({ request }) => request.term === term)!.atMs;
  if (isSplit && now - Math.max(sinceMs, termBeganMs) > waitTimeoutMs / 4) {
    return {
      text: `${connectedIds.join(", ")} have been candidates${inTerm(term)} since ${seconds(sinceMs)}. Each has voted for itself, so the vote is split.`,
      rpcs: [last],
      hint: "Check the election timer. A candidate that has not won must start a new election: after a new random timeout, it increments its term, votes for itself and requests votes again.",
    };
  }
  const isRefusedByRival = ({ to, request, reply, endMs }: EndedRpc): boolean =>
    reply?.isYes === false &&
    requests.some(
      (own) => own.from === to && own.request.term === request.term && own.atMs <= endMs + ASKS_WITHIN_MS,
    );
  // Ignore the newest term, whose RPCs may still be in flight.
  const earlier = requests.filter(({ request }) => request.term !== term).slice(-6);
  if (earlier.length < 6 || !earlier.every(isRefusedByRival)) return undefined;
  return {
    text: "The nodes became candidates at the same time, term after term. Each had voted for itself, so the votes were split.",
    rpcs: earlier.slice(-1),
    hint: "Check the election timer. Each node must choose a new random timeout before it starts a new election, from a range that is much longer than an RPC takes.",
  };
}

export function failedElections({ observer: { traffic, safety } }: LabCluster): Cause | undefined {
  const requests = traffic.ofType("vote").slice(-6);
  const last = requests.at(-1);
  if (last === undefined) return undefined;
  const { route } = last.request;
  const wasted = requests.filter(({ reply, request }) => reply?.isYes && !safety.leaders.has(request.term!));
  if (wasted.length > 2) {
    const { from, to, request } = wasted[0]!;
    return {
      text: `${to} voted for ${from}${inTerm(request.term)}, which made a majority, but ${from} was never seen as the leader.`,
      rpcs: [wasted[0]!],
      hint: `Check how the candidate counts the replies to ${route}: its own vote counts, and 2 of 3 are enough. It must then send heartbeats immediately, and more often than the shortest election timeout.`,
    };
  }
  if (requests.length < 6 || requests.some(({ reply }) => reply?.isYes !== false)) return undefined;
  return {
    text: `The last ${requests.length} vote requests were rejected, most recently by ${last.to}${inTerm(last.request.term)}.`,
    rpcs: [last],
    hint: requests.every(({ request, reply }) => (reply!.term ?? 0) > request.term!)
      ? `The voters had a higher term, so they were right to reject the requests. Check how the candidate handles the reply to ${route}: it must adopt a higher term.`
      : `In the ${route} handler, a higher term must clear votedFor before the vote is decided, and a log equal to the node's own counts as up to date. Election timeouts must be random.`,
  };
}

export function voteForOldLog({ observer, writes }: LabCluster): Cause | undefined {
  for (const { rpc, voter, candidate } of observer.votes.toReversed()) {
    if (rpc.reply?.isYes !== true) continue;
    const misses = (sample: Sample, command: string) =>
      sample.log !== null && indexOf(sample, command) === null;
    const now = observer.last.get(rpc.from)!;
    const missed = writes.find(
      ({ command }) => indexOf(voter, command) !== null && misses(candidate, command) && misses(now, command),
    );
    if (missed === undefined) continue;
    const { route, term, lastLogIndex, lastLogTerm } = rpc.request;
    const isNamed = lastLogIndex !== null || lastLogTerm !== null;
    return {
      rule: "leader-is-complete",
      rpcs: [rpc],
      text: `${rpc.to} voted${inTerm(term)} for ${rpc.from}, whose log ${endOf(candidate)}, while its own ${endOf(voter)}. ${rpc.from} was missing ${missed.command}.`,
      hint: `${isNamed ? "In" : "Send lastLogIndex and lastLogTerm with the vote request. Then, in"} the ${route} handler, reject a candidate whose last entry has a lower term than the node's own, or the same term and a lower index.`,
    };
  }
  return undefined;
}

function endOf(sample: Sample): string {
  const term = sample.log?.at(-1)?.term ?? null;
  if (logEnd(sample) === 0) return "is empty";
  return `ends at index ${logEnd(sample) - 1}${term === null ? "" : ` (term ${term})`}`;
}
