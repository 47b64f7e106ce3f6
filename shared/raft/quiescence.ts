import type { Core, LeaderState } from "./core.ts";
import {
  configurationOf,
  electionTimeoutMinMs,
  endQuiescence,
  hardStateIsDurable,
  heartbeatMs,
  randomBelow,
  recordLeaderLoss,
  timeWithin,
  trace,
} from "./core.ts";
import type { Progress } from "./progress.ts";
import type { AppendEntries, AppendEntriesResponse, EntryRange, NodeId } from "./types.ts";

/**
 * An idle cluster quiesces: no node sends messages or has a deadline, so it costs nothing on a host that bills by
 * the request. Raft itself has no such state. It follows CockroachDB's quiescent ranges and TiKV's hibernating regions.
 *
 * The leader begins when nothing was proposed or read for a while, and its followers hold its whole log and know that
 * it is committed. Its heartbeats ask them to quiesce. A follower that agrees gets no more heartbeats. The leader
 * quiesces when all have agreed. Otherwise it resumes its heartbeats, which wake the others.
 *
 * Safety does not depend on the quiesced state. A quiesced leader confirms its leadership before it answers a read, as always
 * (reads.ts). A quiesced follower does not count its leader as alive.
 *
 * A command, a read or a peer's request wakes a quiesced node. A leader then resumes its heartbeats. A follower probes its
 * leader, and campaigns if the leader does not answer or no longer leads. A restarted node that knows no leader asks
 * all peers before it campaigns. Durable Objects have further rules, in hibernation.ts.
 */

/** A node that wakes from the quiesced state without a leader requests votes after a random delay of up to this time. */
const wakeJitterMs = 20;
/** The read id with which a waking follower probes its leader. No client read has this id. */
export const probeReadId = 0;

// ---- the leader ----

/** Records activity, which postpones quiescing the cluster. */
export function recordActivity({ state }: Core): void {
  state.giveUpAt = Number.POSITIVE_INFINITY;
  if (state.role.type !== "leader") return;
  state.role.activeAt = state.now;
  state.role.quiescing = null;
}

/**
 * Called at each heartbeat. Starts asking the followers to quiesce if the cluster is idle, or cancels such an attempt if it
 * has timed out.
 */
export function considerQuiescence(core: Core, leader: LeaderState): void {
  const { state } = core;
  const { hibernates, heartbeatMs: beatMs } = core.settings;
  if (leader.quiescing !== null) {
    // A follower that has agreed to quiesce sends nothing more, so check-quorum must count it as in contact.
    for (const progress of leader.progress) if (hibernates && progress.quiet) progress.contactAt = state.now;
    if (leader.quiescing.until <= state.now) recordActivity(core);
    return;
  }
  if (!isIdle(core, leader) || state.now < leader.activeAt + core.settings.quiesceAfterMs) return;
  for (const progress of leader.progress) if (isAway(core, leader, progress)) progress.away = true;
  if (!areSettled(core, leader)) return;
  for (const progress of leader.progress) progress.quiet = false;
  // Choose the timeout for all followers to agree to quiesce. A follower that has agreed sends nothing more, so the last one
  // must agree before check-quorum counts the first as silent. A cluster of Durable Objects allows two slow round trips,
  // because the request may queue behind a heartbeat.
  const timeoutMs = electionTimeoutMinMs(core);
  const roundTimeoutMs = hibernates ? 2 * timeoutMs : timeoutMs - 2 * beatMs;
  leader.quiescing = { round: leader.round + 1, until: state.now + roundTimeoutMs };
  quiesceAfterFollowers(core, leader);
}

/**
 * Returns when the leader of a cluster of Durable Objects asks its followers to quiesce, or Infinity if it cannot ask yet.
 * The leader does not wait for its next heartbeat, because the time awake is billed.
 */
export function quiescenceAt(core: Core, leader: LeaderState): number {
  const { settings, state } = core;
  const isWaiting = settings.hibernates && !state.quiet && leader.quiescing === null;
  if (!isWaiting || !isIdle(core, leader) || !areSettled(core, leader)) return Number.POSITIVE_INFINITY;
  return leader.activeAt + settings.quiesceAfterMs;
}

/** Whether quiescing is enabled and the leader has no pending work. */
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

/**
 * Whether every follower is responsive and has the whole log. Followers that are marked `away` (silent for a long time) are
 * ignored.
 */
function areSettled(core: Core, leader: LeaderState): boolean {
  const { commitIndex, now } = core.state;
  const since = now - electionTimeoutMinMs(core);
  return leader.progress.every(
    ({ away, state, matchIndex, sentCommit, contactAt }) =>
      away ||
      (state === "replicate" &&
        matchIndex === commitIndex &&
        contactAt > since &&
        // With `hibernates`, the follower need not have the commit index yet: the request to quiesce carries it, which saves
        // a round trip.
        (sentCommit === commitIndex || core.settings.hibernates)),
  );
}

/** Whether a peer of this leader may lack entries, because it has long been unreachable or has never claimed its voter slot. */
export function isAnyBehind({ state }: Core): boolean {
  if (state.role.type !== "leader") return false;
  const hasOpenSlot = configurationOf(state)?.slots.some(({ id }) => id === null) === true;
  return hasOpenSlot || state.role.progress.some(({ away }) => away);
}

/** Whether an AppendEntries with this range should ask the follower to quiesce. */
export function isAskedToQuiesce(
  leader: LeaderState,
  progress: Progress,
  { first, last }: EntryRange,
): boolean {
  return leader.quiescing !== null && !progress.away && last < first;
}

/** Whether the follower has agreed to quiesce. It then gets no heartbeats, because they would wake it. */
export function isQuiescedFollower(leader: LeaderState, progress: Progress): boolean {
  return leader.quiescing !== null && progress.quiet;
}

/**
 * Records from a response whether the follower has quiesced. A rejection wakes the leader, and so does a response from a
 * member that was marked `away`.
 */
export function recordQuiesced(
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
  quiesceAfterFollowers(core, leader);
}

/** Quiesces the leader once every follower has quiesced or is marked `away` (silent for a long time). */
function quiesceAfterFollowers(core: Core, leader: LeaderState): void {
  const { state } = core;
  if (leader.transfer || !leader.progress.every(({ quiet, away }) => quiet || away)) return;
  leader.quiescing = null;
  leader.heartbeatDue = false;
  leader.commitNoticeAt = Number.POSITIVE_INFINITY;
  state.quiet = true;
  trace(core, { type: "quiet", term: state.term, leader: core.settings.id });
}

// ---- the follower ----

/**
 * Quiesces this follower if the leader requests it and nothing is left to write or commit. Returns whether the follower has
 * quiesced.
 */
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
 * Whether `message` only repeats committed entries to a quiesced follower with `hibernates`, which then need not wake.
 * Entries and heartbeats travel in separate RPC queues, so the request to quiesce may have overtaken the entries.
 */
export function isLateRepetition({ settings, state }: Core, message: AppendEntries): boolean {
  if (!settings.hibernates || !state.quiet || message.term !== state.term) return false;
  const { prevLogIndex, entries, leaderId } = message;
  return (
    leaderId === state.leader && entries.length > 0 && prevLogIndex + entries.length <= state.commitIndex
  );
}

// ---- waking ----

/** Leaves the quiesced state. Does nothing if the node is awake. */
export function wake(core: Core): void {
  const { state, settings } = core;
  if (!state.quiet) return;
  endQuiescence(core);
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
  // Campaign soon after the probe times out, even with low priority. The usual extra delay lets other nodes campaign first,
  // but they are quiesced, and stay so until this node's pre-vote wakes them.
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

/**
 * Called when this follower has refused a pre-vote because it heard from its leader recently. The request suggests that the
 * leader may have failed since, so the follower probes the leader if `distrustsLeader` applies.
 */
export function onLeaderDoubted(core: Core): void {
  const { leader, leaderAskedUntil, now } = core.state;
  if (distrustsLeader(core) && leader !== null && now >= leaderAskedUntil) askLeader(core, leader);
}

/**
 * Whether this follower reacts to the first sign that its leader is gone, such as a failed RPC or a peer's pre-vote, without
 * waiting for its election timeout. The two followers of a Durable Object group need this: both have low priority, so their
 * election timeouts are longer than a client waits. A false alarm is harmless, because pre-vote protects a live leader.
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
  core.state.electionDeadline = timeWithin(core, wakeJitterMs);
}
