import type { Core, LeaderState } from "./core.ts";
import {
  configurationOf,
  electionTimeoutMinMs,
  endQuiet,
  hardStateIsDurable,
  heartbeatMs,
  momentWithin,
  randomBelow,
  recordLeaderLoss,
  trace,
} from "./core.ts";
import type { Progress } from "./progress.ts";
import type { AppendEntries, AppendEntriesResponse, EntryRange, NodeId } from "./types.ts";

/**
 * An idle cluster becomes quiet: no node sends messages or has a deadline, so it costs nothing on a host that bills by
 * the request. Raft itself has no such state. It follows CockroachDB's quiescent ranges and TiKV's hibernating regions.
 *
 * The leader begins when nothing was proposed or read for a while, and its followers hold its whole log and know that
 * it is committed. Its heartbeats ask them to become quiet. A follower that agrees gets no more heartbeats. The leader
 * becomes quiet when all have agreed. Otherwise it resumes its heartbeats, which wake the others.
 *
 * Safety does not depend on the quiet state. A quiet leader confirms its leadership before it answers a read, as always
 * (reads.ts). A quiet follower does not count its leader as alive.
 *
 * A command, a read or a peer's request wakes a quiet node. A leader then resumes its heartbeats. A follower probes its
 * leader, and campaigns if the leader does not answer or no longer leads. A restarted node that knows no leader asks
 * all peers before it campaigns. Durable Objects have further rules, in hibernation.ts.
 */

/** A node that wakes without a leader asks for votes within this time. */
const wakeJitterMs = 20;
/** The read id with which a waking follower probes its leader. No client read has this id. */
export const probeReadId = 0;

// ---- the leader ----

/** Records activity that keeps the cluster awake. */
export function recordActivity({ state }: Core): void {
  state.giveUpAt = Number.POSITIVE_INFINITY;
  if (state.role.type !== "leader") return;
  state.role.activeAt = state.now;
  state.role.quiescing = null;
}

/** Called at each heartbeat: starts the request that followers become quiet, or ends one that took too long. */
export function considerQuiescence(core: Core, leader: LeaderState): void {
  const { state } = core;
  const { hibernates, heartbeatMs: beatMs } = core.settings;
  if (leader.quiescing !== null) {
    // A follower that has agreed to be quiet sends nothing more, so check-quorum must count it as in contact.
    for (const progress of leader.progress) if (hibernates && progress.quiet) progress.contactAt = state.now;
    if (leader.quiescing.until <= state.now) recordActivity(core);
    return;
  }
  if (!isIdle(core, leader) || state.now < leader.activeAt + core.settings.quiesceAfterMs) return;
  for (const progress of leader.progress) if (isAway(core, leader, progress)) progress.away = true;
  if (!areSettled(core, leader)) return;
  for (const progress of leader.progress) progress.quiet = false;
  // A follower that has agreed sends nothing more. So the last follower must agree before check-quorum counts the first
  // as silent. A hibernating cluster waits for two round trips of any length, because the request may queue behind a
  // heartbeat.
  const timeoutMs = electionTimeoutMinMs(core);
  const roundTimeoutMs = hibernates ? 2 * timeoutMs : timeoutMs - 2 * beatMs;
  leader.quiescing = { round: leader.round + 1, until: state.now + roundTimeoutMs };
  becomeQuietAfterFollowers(core, leader);
}

/**
 * Returns when the leader of a hibernating cluster asks its followers to become quiet, or Infinity if it cannot ask yet. It
 * does not wait for its next heartbeat, because the time awake is billed.
 */
export function quiescenceAt(core: Core, leader: LeaderState): number {
  const { settings, state } = core;
  const isWaiting = settings.hibernates && !state.quiet && leader.quiescing === null;
  if (!isWaiting || !isIdle(core, leader) || !areSettled(core, leader)) return Number.POSITIVE_INFINITY;
  return leader.activeAt + settings.quiesceAfterMs;
}

/** Whether the leader itself has nothing to do, and may become quiet at all. */
function isIdle({ settings, state }: Core, leader: LeaderState): boolean {
  if (settings.quiesceAfterMs === 0 || leader.reads.length > 0 || leader.transfer || state.stalled)
    return false;
  const { lastIndex, durableIndex } = state.log;
  return hardStateIsDurable(state) && state.commitIndex === lastIndex && durableIndex === lastIndex;
}

function isAway(core: Core, leader: LeaderState, { contactAt }: Progress): boolean {
  const { settings, state } = core;
  if (!settings.hibernates) return contactAt + settings.awayAfterMs <= state.now;
  return Math.max(contactAt, leader.awakeSince) + electionTimeoutMinMs(core) <= state.now;
}

/** Whether each follower is away, or answers and holds the whole log. */
function areSettled(core: Core, leader: LeaderState): boolean {
  const { commitIndex, now } = core.state;
  const since = now - electionTimeoutMinMs(core);
  return leader.progress.every(
    ({ away, state, matchIndex, sentCommit, contactAt }) =>
      away ||
      (state === "replicate" &&
        matchIndex === commitIndex &&
        contactAt > since &&
        // In a hibernating cluster the request to become quiet carries the commit index, which saves a round trip.
        (sentCommit === commitIndex || core.settings.hibernates)),
  );
}

/** See `Raft.isAnyBehind`. */
export function isAnyBehind({ state }: Core): boolean {
  if (state.role.type !== "leader") return false;
  const hasOpenSlot = configurationOf(state)?.slots.some(({ id }) => id === null) === true;
  return hasOpenSlot || state.role.progress.some(({ away }) => away);
}

/** Whether a message asks its follower to become quiet. */
export function isAskedForQuiet(
  leader: LeaderState,
  progress: Progress,
  { first, last }: EntryRange,
): boolean {
  return leader.quiescing !== null && !progress.away && last < first;
}

/** A follower that has agreed to be quiet gets no heartbeats, which would wake it. */
export function isQuietFollower(leader: LeaderState, progress: Progress): boolean {
  return leader.quiescing !== null && progress.quiet;
}

/**
 * Records from a response whether the follower is quiet. A rejection, or a response from a member that was away, wakes
 * the leader.
 */
export function recordQuiet(
  core: Core,
  leader: LeaderState,
  progress: Progress,
  message: AppendEntriesResponse,
): void {
  if (progress.away || !message.success) wake(core);
  progress.away = false;
  if (leader.quiescing === null || message.round < leader.quiescing.round) return;
  if (message.quiet !== true) {
    recordActivity(core);
    return;
  }
  progress.quiet = true;
  becomeQuietAfterFollowers(core, leader);
}

/** The leader becomes quiet when all followers are quiet or away. */
function becomeQuietAfterFollowers(core: Core, leader: LeaderState): void {
  const { state } = core;
  if (leader.transfer || !leader.progress.every(({ quiet, away }) => quiet || away)) return;
  leader.quiescing = null;
  leader.heartbeatDue = false;
  leader.commitNoticeAt = Number.POSITIVE_INFINITY;
  state.quiet = true;
  trace(core, { type: "quiet", term: state.term, leader: core.settings.id });
}

// ---- the follower ----

/** Becomes quiet if the leader asks for it, and nothing is left to write or to commit. Returns whether it did. */
export function onQuiesce(core: Core, message: AppendEntries): boolean {
  const { state } = core;
  const { lastIndex, durableIndex } = state.log;
  if (message.quiesce !== true || message.entries.length > 0 || state.stalled) return false;
  if (message.prevLogIndex !== lastIndex || state.commitIndex !== lastIndex) return false;
  if (durableIndex !== lastIndex || !hardStateIsDurable(state)) return false;
  state.quiet = true;
  state.leaderContactAt = null;
  trace(core, { type: "quiet", term: state.term, leader: message.leaderId });
  return true;
}

/**
 * Whether a quiet follower of a hibernating cluster stays quiet for this message, because it repeats committed entries.
 * Entries have a lane of their own, so the request to become quiet may have overtaken them.
 */
export function isLateRepetition({ settings, state }: Core, message: AppendEntries): boolean {
  if (!settings.hibernates || !state.quiet || message.term !== state.term) return false;
  const { prevLogIndex, entries, leaderId } = message;
  return (
    leaderId === state.leader && entries.length > 0 && prevLogIndex + entries.length <= state.commitIndex
  );
}

// ---- waking ----

/** Ends the quiet state. Does nothing if the node is awake. */
export function wake(core: Core): void {
  const { state, settings } = core;
  if (!state.quiet) return;
  endQuiet(core);
  if (state.role.type === "leader") {
    recordActivity(core);
    state.role.awakeSince = state.now;
    state.role.heartbeatDue = true;
    state.role.heartbeatDeadline = state.now + settings.heartbeatMs;
  } else if (state.leader === null) {
    campaignSoon(core);
  } else {
    askLeader(core, state.leader);
  }
}

/** Asks the leader whether it still leads. It counts as alive until it answers or the request times out. */
function askLeader(core: Core, leader: NodeId): void {
  const { state, settings, out } = core;
  const beatMs = heartbeatMs(core);
  state.leaderAskedUntil = state.now + Math.max(beatMs, electionTimeoutMinMs(core) / 2);
  // Low priority adds no delay here: this node's pre-vote is what wakes the others.
  state.electionDeadline = state.leaderAskedUntil + randomBelow(core, beatMs);
  state.leaderLostUntil = state.leaderAskedUntil + electionTimeoutMinMs(core);
  state.leaderLostBy = "wake";
  out.send.push({
    type: "ReadIndex",
    from: settings.id,
    to: leader,
    term: state.term,
    readId: probeReadId,
  });
}

/** Called when the probed leader is unreachable, or responds that it is no longer the leader. */
export function onLeaderAbsent(core: Core, peer: NodeId): void {
  const { state } = core;
  if (state.leader === peer && (state.now < state.leaderAskedUntil || distrustsLeader(core)))
    campaignSoon(core);
}

/** Called when this follower has refused a pre-vote because it heard from its leader recently. */
export function onLeaderDoubted(core: Core): void {
  const { leader, leaderAskedUntil, now } = core.state;
  if (distrustsLeader(core) && leader !== null && now >= leaderAskedUntil) askLeader(core, leader);
}

/**
 * Whether this follower probes its leader at the first sign that the leader is gone. Both followers of a group have low
 * priority, so their election timeouts are longer than a client waits. If the leader is alive, the pre-vote protects
 * it.
 */
function distrustsLeader({ settings, state }: Core): boolean {
  return (
    settings.hibernates === true &&
    settings.electionPriority === "low" &&
    state.role.type === "follower" &&
    !state.quiet
  );
}

function campaignSoon(core: Core): void {
  recordLeaderLoss(core, "wake");
  core.state.electionDeadline = momentWithin(core, wakeJitterMs);
}
