import { CLUSTER_VERSION_WITH_REUSED_IDS, FIRST_CLUSTER_VERSION } from "./cluster-version.ts";
import { findNode, generationOf, makeConfiguration, nodesOf } from "./configuration.ts";
import type { Core, LeaderState } from "./core.ts";
import { configurationOf, electionTimeoutMinMs } from "./core.ts";
import { changeableConfiguration, changeConfiguration } from "./membership.ts";
import type { Progress } from "./progress.ts";
import { recordActivity } from "./quiescence.ts";
import { findMember, members } from "./quorum.ts";
import { heardAt } from "./replication.ts";
import { startTransfer } from "./transfer.ts";
import type { ChangeRefusal, Configuration, Learner, Member, NodeId } from "./types.ts";

/**
 * Membership changes while the cluster serves (thesis 4.1 to 4.3). One voter changes at a time, so every majority
 * before a change overlaps every majority after it. The next change waits until the previous one is committed.
 *
 * A new node starts as a learner, and is promoted when it has caught up. A replacement is promoted first, and the old
 * voter is removed after that. An old voter that does not answer is removed first: with a fourth voter beside a dead
 * one, one more failure would stop the cluster.
 *
 * An id belongs to one member at a time. A node that reuses an id is added only after the removal of the earlier member
 * is committed. So it inherits neither the vote nor the match index.
 *
 * The next step follows from the configuration alone, so a new leader continues where the last one stopped.
 */

/** For membership changes, a member counts as unreachable after this many election timeouts without a response. */
const AWAY_TIMEOUTS = 5;

/** Adds a learner. Returns why that is not possible, or null if the node was added or is already a member. */
export function addLearner(core: Core, learner: Learner): ChangeRefusal | null {
  const configuration = configurationFor(core);
  if (typeof configuration === "string") return configuration;
  if (findNode(configuration, learner.id) !== undefined) return null;
  if (generationOf(configuration, learner.id) > 0 && configuration.level! < CLUSTER_VERSION_WITH_REUSED_IDS)
    return "older-members";
  // Also drop the unclaimed voter slots. That is safe in the same entry, because they count towards no majority once the
  // cluster is bootstrapped.
  const slots = members(configuration);
  change(core, { ...configuration, slots, learners: [...(configuration.learners ?? []), learner] });
  return null;
}

/** Removes a voter or a learner. Returns why that is not possible, or null if the node was removed or is not a member. */
export function removeNode(core: Core, id: NodeId): ChangeRefusal | null {
  const configuration = configurationFor(core);
  if (typeof configuration === "string") return configuration;
  if (findNode(configuration, id) === undefined) return null;
  return remove(core, core.state.role as LeaderState, configuration, id);
}

/**
 * Changes a member's stored address. Returns why that is not possible, or null if it is done, unchanged, or there is no such
 * member.
 */
export function setAddress(core: Core, id: NodeId, address: string): ChangeRefusal | null {
  const configuration = configurationFor(core);
  if (typeof configuration === "string") return configuration;
  if ((findNode(configuration, id)?.address ?? address) === address) return null;
  const { slots, learners = [] } = configuration;
  change(core, {
    ...configuration,
    slots: slots.map((one) => (one.id === id ? { ...one, address } : one)),
    learners: learners.map((one) => (one.id === id ? { ...one, address } : one)),
  });
  return null;
}

/** Returns the current configuration if it may be changed now, or else the reason why it may not. */
function configurationFor(core: Core): Configuration | ChangeRefusal {
  const { role } = core.state;
  if (role.type !== "leader") return "not-leader";
  const configuration = changeableConfiguration(core);
  if (configuration === null) return "busy";
  return (configuration.level ?? FIRST_CLUSTER_VERSION) > FIRST_CLUSTER_VERSION
    ? configuration
    : "older-members";
}

function remove(
  core: Core,
  leader: LeaderState,
  configuration: Configuration,
  id: NodeId,
): ChangeRefusal | null {
  const gone = findNode(configuration, id)!;
  const slots = members(configuration).filter((one) => one.id !== id);
  if (findMember(configuration, id) !== undefined) {
    if (slots.length === 0) return "last-voter";
    const refusal = rollCall(core, leader, slots);
    if (refusal !== null) return refusal;
  }
  if (id === core.settings.id) {
    // A leader does not remove itself. It transfers leadership, and the next leader removes it.
    startTransfer(core, undefined);
    return "busy";
  }
  change(core, {
    ...configuration,
    slots: slots.map((one) => withoutReplacing(one, id)),
    learners: (configuration.learners ?? []).flatMap((one) =>
      one.id === id ? [] : withoutReplacing(one, id),
    ),
    removed: [...(configuration.removed ?? []), { id, storeId: gone.storeId }],
  });
  return null;
}

/**
 * Checks that the cluster keeps a live majority after a voter is removed. `left` lists the remaining voters. Returns null
 * once that is confirmed, and otherwise a refusal. The voters must respond to a new heartbeat: one may have died since its
 * last response, and a new or just woken leader has no recent responses at all.
 */
function rollCall(core: Core, leader: LeaderState, left: readonly Member[]): ChangeRefusal | null {
  const isMajority = (answers: (id: NodeId) => boolean) =>
    left.filter(({ id }) => id === core.settings.id || answers(id)).length > left.length / 2;
  if (!isMajority((id) => isHeard(core, leader, id))) return "no-majority";
  const { now } = core.state;
  if (leader.rollCall === null || leader.rollCall.since + contactTimeoutMs(core) <= now) {
    leader.rollCall = { round: leader.round + 1, since: now };
    leader.heartbeatDue = true;
    recordActivity(core);
  }
  const { round } = leader.rollCall;
  const hasAnswered = (id: NodeId) => leader.progress.some((one) => one.id === id && one.ackedRound >= round);
  if (isMajority(hasAnswered)) return null;
  // Keep a cluster of Durable Objects from quiescing during the liveness check. Each wake restarts the wait for a silent
  // voter, so the check would otherwise never end.
  if (core.settings.hibernates) recordActivity(core);
  return "busy";
}

/** Called at each heartbeat: takes the next step of a change that has begun. */
export function advanceMembers(core: Core): void {
  const { role, commitIndex } = core.state;
  if (role.type !== "leader") return;
  for (const { id, stays } of configurationOf(core.state)?.learners ?? []) {
    const progress = role.progress.find((one) => one.id === id);
    if (progress !== undefined && !stays) advanceCatchUp(core, progress);
  }
  takeNextStep(core, role);
  role.beatCommit = commitIndex;
}

function takeNextStep(core: Core, leader: LeaderState): void {
  const configuration = changeableConfiguration(core);
  if (configuration === null || core.state.quiet) return;
  const replacement = members(configuration).find(({ replaces }) => replaces !== undefined);
  if (replacement?.replaces !== undefined) {
    // Finish a replacement by removing the old voter. If that would leave no live majority, for example because the new
    // voter has died, fall through and promote a learner. That learner may be needed to restore the majority, so it must not
    // wait for the removal.
    if (remove(core, leader, configuration, replacement.replaces) !== "no-majority") return;
  }
  const learner = configuration.learners?.find((one) => !one.stays && hasCaughtUp(core, leader, one.id));
  if (learner !== undefined) promote(core, leader, configuration, learner);
}

function promote(core: Core, leader: LeaderState, configuration: Configuration, learner: Learner): void {
  const { id, storeId, address, replaces } = learner;
  const isThere = replaces !== undefined && findMember(configuration, replaces) !== undefined;
  if (isThere && replaces !== core.settings.id && !isHeard(core, leader, replaces)) {
    remove(core, leader, configuration, replaces);
    return;
  }
  const voter: Member = { id, storeId, address, ...(isThere && { replaces }) };
  const learners = nodesOf({ ...configuration, slots: [] }).filter((one) => one.id !== id);
  change(core, { ...configuration, slots: [...configuration.slots, voter], learners });
}

function change(core: Core, configuration: Configuration): void {
  changeConfiguration(core, makeConfiguration(configuration));
  if (core.state.role.type === "leader") core.state.role.rollCall = null;
}

/** Clears `replaces` once that member is gone, so that a later member with the same id is not removed in its place. */
function withoutReplacing(node: Learner, gone: NodeId): Learner {
  const { replaces, ...rest } = node;
  return replaces === gone ? rest : node;
}

function isHeard(core: Core, leader: LeaderState, id: NodeId): boolean {
  return heardAt(leader, id) + contactTimeoutMs(core) > core.state.now;
}

function contactTimeoutMs(core: Core): number {
  return AWAY_TIMEOUTS * electionTimeoutMinMs(core);
}

/**
 * Tracks whether a learner is fast enough to be promoted. It catches up in rounds (thesis 4.2.1), and a round ends when it
 * holds what was committed as the round began. The learner keeps pace if a round takes no longer than the one before. A
 * fixed limit of one heartbeat or one election timeout would exclude a distant learner, whose rounds take two or three round
 * trips.
 */
function advanceCatchUp(core: Core, progress: Progress): void {
  const { commitIndex } = core.state;
  const maxBeats = Math.ceil(contactTimeoutMs(core) / core.settings.heartbeatMs);
  const round = progress.catchUp ?? { index: commitIndex, beats: 0, beatsBefore: 1, keepsPace: false };
  const beats = Math.min(round.beats + 1, maxBeats + 1);
  progress.catchUp =
    progress.matchIndex < round.index
      ? { ...round, beats, keepsPace: round.keepsPace && beats <= round.beatsBefore }
      : {
          index: commitIndex,
          beats: 0,
          beatsBefore: beats,
          keepsPace: beats <= Math.min(round.beatsBefore, maxBeats) || progress.matchIndex >= commitIndex,
        };
}

function hasCaughtUp(core: Core, leader: LeaderState, id: NodeId): boolean {
  const progress = leader.progress.find((one) => one.id === id);
  if (progress === undefined || progress.state !== "replicate" || !progress.answered) return false;
  return progress.catchUp?.keepsPace === true && isHeard(core, leader, id);
}
