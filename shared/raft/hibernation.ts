import type { Core, LeaderState } from "./core.ts";
import { electorateOf, isPromotable, trace } from "./core.ts";
import { voteResult } from "./quorum.ts";
import { isUpToDate, lastTerm } from "./term-log.ts";
import type { LogIndex, NodeId, ReadIndexRequest, RequestVote } from "./types.ts";

/**
 * A hibernating cluster (`RaftSettings.hibernates`) loses its members' memory whenever it is quiet, so a restart is the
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
 * Storage that was rolled back breaks the requirement. Members detect that (node/peers/identity/divergence-detector.ts).
 */

/** What a node has stored about the leader of its term. */
export interface StoredLeader {
  readonly id: NodeId;
  /** How many times the node has started since it stored the leader, including the current start. */
  readonly starts: number;
}

export const roundsPerStart = 2 ** 30;
/** After this many starts the leader needs a new term, so that round numbers stay below 2^53. */
const maxStarts = 2 ** 22;
/** The safety margin at the end of a start's range of rounds. It is far more than can be used between two heartbeats. */
const spareRounds = 2 ** 20;

/** A member without a leader and without clients becomes quiet after this time. */
const leaderlessMs = 10_000;

export function mayResume(core: Core, { id, starts }: StoredLeader): boolean {
  const { settings, state } = core;
  if (id !== settings.id || starts >= maxStarts) return false;
  return state.commitIndex > 0 && lastTerm(state.log) === state.term && isPromotable(core);
}

/** Whether the leader must step down, because its round numbers approach the range reserved for its next start. */
export function hasUsedUpRounds({ settings }: Core, leader: LeaderState): boolean {
  return settings.hibernates === true && leader.round % roundsPerStart >= roundsPerStart - spareRounds;
}

/** The last entry of a leader's log that its followers may hold. */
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
 * Whether a follower's request for a read index confirms the leadership by itself, which saves a round trip. The
 * follower was in this term after its client's read began, and so is the leader. In a cluster of three they are a
 * majority. A follower that has lost data does not count, because it may have lost a later term too.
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

/** Updates the time at which a node without a leader gives up and becomes quiet. Called after the events of each turn. */
export function trackLeaderless({ settings, state }: Core): void {
  if (!settings.hibernates || state.leader !== null) state.giveUpAt = Number.POSITIVE_INFINITY;
  else if (!state.quiet) state.giveUpAt = Math.min(state.giveUpAt, state.now + leaderlessMs);
}

/**
 * Makes a member quiet if it has found no leader in time, and returns whether it did. A client's request or the leader's RPC
 * wakes it.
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
 * Whether a quiet node answers a candidate without waking. A node that knows no leader wakes only if its log makes it
 * the better candidate. Otherwise the members of a minority would keep waking each other.
 */
export function staysQuietFor(
  { settings, state }: Core,
  { lastLogTerm, lastLogIndex }: RequestVote,
): boolean {
  return (
    settings.hibernates === true && state.leader === null && isUpToDate(state.log, lastLogTerm, lastLogIndex)
  );
}
