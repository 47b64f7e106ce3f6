import type { Core, LeaderState } from "./core.ts";
import { electorateOf, isPromotable, trace } from "./core.ts";
import { voteResult } from "./quorum.ts";
import { isUpToDate, lastTerm } from "./term-log.ts";
import type { LogIndex, NodeId, ReadIndexRequest, RequestVote } from "./types.ts";

/**
 * A hibernating cluster (`RaftSettings.hibernates`) loses its members' memory whenever it is quiesced, so a restart is the
 * normal way to wake. Each member stores the leader of its term, and that leader resumes the term without an election.
 *
 * Raft requires only that a term's single leader never creates two entries for one index, and never forgets an entry that it
 * has sent. The paper ensures this by ending the leadership at a restart. Here it follows from these rules:
 *
 * 1. A leader persists its leadership with the first entry of its term. Its vote for itself does not prove that it won.
 * 2. It sends, refers to and counts only locally durable entries. That also holds for a replaced instance that still
 *    runs, because the host lets such an instance write nothing and gives it no new requests.
 * 3. A resumed leader assumes nothing about its followers' logs, or it would mistake a lagging follower for data loss.
 * 4. It serves reads and runs timers only when its whole log is committed. The stored commit index may be old.
 * 5. Each start has its own range of rounds, so a late response to an earlier start confirms no read.
 *
 * Storage that was rolled back breaks the requirement. Members detect that (membership/identity/divergence-detector.ts).
 */

/** What a node has stored about the leader of its term. */
export interface StoredLeader {
  readonly id: NodeId;
  /** How many times the node has started since it stored the leader, including the current start. */
  readonly starts: number;
}

export const roundsPerStart = 2 ** 30;
/**
 * The maximum number of restarts across which a leader may resume one term. Each restart takes the next 2^30 heartbeat round
 * numbers, so this limit keeps the numbers below 2^53, where they are exact.
 */
const maxStarts = 2 ** 22;
/**
 * A leader steps down this many heartbeat round numbers before the end of the range for its current start. The margin is
 * needed because the limit is checked only at heartbeats, and reads use round numbers in between, though far fewer than
 * this.
 */
const spareRounds = 2 ** 20;

/** A member that has no leader and no client requests stops campaigning and quiesces after this time. */
const leaderlessMs = 10_000;

export function mayResume(core: Core, { id, starts }: StoredLeader): boolean {
  const { settings, state } = core;
  if (id !== settings.id || starts >= maxStarts) return false;
  return state.commitIndex > 0 && lastTerm(state.log) === state.term && isPromotable(core);
}

/** Whether the leader must step down, because its heartbeat round numbers approach the range reserved for its next restart. */
export function hasUsedUpRounds({ settings }: Core, leader: LeaderState): boolean {
  return settings.hibernates === true && leader.round % roundsPerStart >= roundsPerStart - spareRounds;
}

/**
 * Returns the last index that the leader may send to followers. With `hibernates`, it may send only entries that are durable
 * locally.
 */
export function lastSendable({ settings, state }: Core): LogIndex {
  return settings.hibernates ? state.log.durableIndex : state.log.lastIndex;
}

/** Returns the leader of this term if it has not been stored yet, and marks it as stored. */
export function takeLeaderToStore({ settings, state }: Core): NodeId | null {
  if (!settings.hibernates || state.leader === null || state.leaderStoredIn === state.term) return null;
  state.leaderStoredIn = state.term;
  return state.leader;
}

/**
 * Whether a follower's ReadIndex request confirms the leadership by itself, which saves a round of heartbeats. The request
 * proves that the follower was still in this term after its client's read began, and the leader is in it too. If these two
 * are a majority, as in a cluster of three, no later leader existed when the read began. A follower that has lost data does
 * not count, because it may have forgotten a later term.
 */
export function confirmsLeader(
  { settings, state }: Core,
  leader: LeaderState,
  { from, term }: ReadIndexRequest,
): boolean {
  const electorate = electorateOf(state);
  if (!settings.hibernates || term !== state.term || electorate === null) return false;
  if (leader.progress.some(({ id, lost }) => id === from && lost !== null)) return false;
  return voteResult(electorate, { granted: [settings.id, from], refused: [] }) === "won";
}

// ---- without a leader ----

/** Updates the time at which a node without a leader gives up and quiesces. Called after the events of each loop turn. */
export function trackLeaderless({ settings, state }: Core): void {
  if (!settings.hibernates || state.leader !== null) state.giveUpAt = Number.POSITIVE_INFINITY;
  else if (!state.quiet) state.giveUpAt = Math.min(state.giveUpAt, state.now + leaderlessMs);
}

/**
 * Quiesces a member that has found no leader in time, and returns whether it did so. A client's request or the leader's RPC
 * wakes the member again.
 */
export function giveUpIfDue(core: Core): boolean {
  const { state } = core;
  if (state.quiet || state.leader !== null || state.now < state.giveUpAt) return false;
  state.role = { type: "follower" };
  state.quiet = true;
  trace(core, { type: "gave-up", term: state.term });
  return true;
}

/**
 * Whether a quiesced node that knows no leader answers a vote request without waking. Waking would start its own campaign,
 * so the members of a minority would keep waking each other. It does wake if its log is ahead of the candidate's, because it
 * then refuses the vote and may be the only node that can win.
 */
export function staysQuiescedFor(
  { settings, state }: Core,
  { lastLogTerm, lastLogIndex }: RequestVote,
): boolean {
  return (
    settings.hibernates === true && state.leader === null && isUpToDate(state.log, lastLogTerm, lastLogIndex)
  );
}
