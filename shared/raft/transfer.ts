import type { Core, LeaderState } from "./core.ts";
import { becomeFollower, configurationOf, electionTimeoutMinMs, trace } from "./core.ts";
import type { Progress } from "./progress.ts";
import { recordActivity } from "./quiescence.ts";
import { isMember } from "./quorum.ts";
import type { NodeId } from "./types.ts";

type Transfer = NonNullable<LeaderState["transfer"]>;

/**
 * Leadership transfer (thesis 3.10): the leader takes no more proposals, brings the target up to date, and tells it to
 * start an election.
 */

/** How long a leader that could not replicate has low election priority. A follower cannot tell when its link is repaired. */
const avoidsLeadingMs = 600_000;

/** Called at each heartbeat. Under load, any follower may lack the newest commits, so its health is judged by older ones. */
export function recordCommit(core: Core, leader: LeaderState): void {
  const { now, commitIndex } = core.state;
  const past = leader.pastCommit;
  if (past === undefined || now - past.at >= electionTimeoutMinMs(core))
    leader.pastCommit = { before: past?.index ?? 0, index: commitIndex, at: now };
}

/** Starts a transfer to `to`. By default, a voter of low priority is the target only if no normal one is healthy. */
export function startTransfer(core: Core, to: NodeId | undefined): void {
  const { state } = core;
  if (state.role.type !== "leader" || state.role.transfer) return;
  const { progress, pastCommit } = state.role;
  const preferred = progress.filter(
    ({ lowPriority, matchIndex }) => !lowPriority && matchIndex >= (pastCommit?.before ?? 0),
  );
  // A stalled leader cannot bring its target up to date, so only the longest log is sure to win.
  const target = pickTarget(core, state.stalled ? [] : preferred, to) ?? pickTarget(core, progress, to);
  if (!target) return;
  beginTransfer(core, state.role, target.id);
  advanceTransfer(core);
}

function beginTransfer(core: Core, leader: LeaderState, to: NodeId): Transfer {
  leader.transfer = { to, deadline: core.state.now + electionTimeoutMinMs(core), sent: false };
  recordActivity(core);
  trace(core, { type: "transfer-started", to });
  return leader.transfer;
}

/**
 * Returns the target of a leadership transfer: the voter `to`, or by default the voter with the longest log. The target must
 * have responded within an election timeout.
 */
function pickTarget(core: Core, followers: readonly Progress[], to?: NodeId): Progress | undefined {
  const since = core.state.now - electionTimeoutMinMs(core);
  const configuration = configurationOf(core.state);
  const alive = followers.filter(
    ({ id, answered, contactAt }) =>
      answered && contactAt > since && configuration !== null && isMember(configuration, id),
  );
  if (to !== undefined) return alive.find(({ id }) => id === to);
  return alive.reduce<Progress | undefined>(
    (best, progress) => (best === undefined || isBetter(progress, best) ? progress : best),
    undefined,
  );
}

/** The follower with the longer log is the better target. With equal logs the higher priority decides. */
function isBetter(one: Progress, other: Progress): boolean {
  if (one.matchIndex !== other.matchIndex) return one.matchIndex > other.matchIndex;
  return other.lowPriority && !one.lowPriority;
}

export function advanceTransfer(core: Core): void {
  const { state } = core;
  if (state.role.type !== "leader" || !state.role.transfer || state.role.transfer.sent) return;
  const { transfer, progress } = state.role;
  const target = progress.find(({ id }) => id === transfer.to);
  // Wait until the target has the whole log, so that it can win the election. A leader with a stalled disk does not wait: it
  // must give up leadership anyway, and the target may win even without the last entries.
  if (!target || (target.matchIndex < state.log.lastIndex && !state.stalled)) return;
  sendTimeoutNow(core, transfer);
}

function sendTimeoutNow({ state, settings, out }: Core, transfer: Transfer): void {
  transfer.sent = true;
  out.send.push({ type: "TimeoutNow", from: settings.id, to: transfer.to, term: state.term });
}

export function onTransferDeadline(core: Core): void {
  const { state } = core;
  if (state.role.type !== "leader" || !state.role.transfer || state.role.transfer.deadline > state.now)
    return;
  trace(core, { type: "transfer-aborted", to: state.role.transfer.to });
  state.role.transfer = null;
  if (state.stalled) becomeFollower(core, state.term, null, "storage-stalled");
}

/**
 * Entries do not reach a majority, so no target can catch up. The leader tells one to campaign with the log that it has. If
 * that voter does not campaign, this node keeps leading, and the next call tries another voter.
 */
export function onCannotReplicate(core: Core): void {
  const { state } = core;
  if (state.role.type !== "leader") return;
  const { progress, triedTargets = [] } = state.role;
  const untried = progress.filter(({ id }) => !triedTargets.includes(id));
  const target = pickTarget(core, untried) ?? pickTarget(core, progress);
  if (!target) return;
  state.role.triedTargets = untried.includes(target) ? [...triedTargets, target.id] : [target.id];
  // Otherwise this node's longer log could win the next election, or a successor of low priority would hand leadership back.
  state.avoidsLeadingUntil = state.now + avoidsLeadingMs;
  sendTimeoutNow(core, beginTransfer(core, state.role, target.id));
}

/**
 * The disk has not answered for an election timeout. A leader that cannot write hands over, or steps down if there is no
 * target. Until a write succeeds, this node does not stand for election and does not vote.
 */
export function onStorageStalled(core: Core): void {
  const { state } = core;
  state.stalled = true;
  // Abandon a pre-vote, because winning it would raise the term for an election that this node cannot finish.
  if (state.role.type === "pre-candidate") state.role = { type: "follower" };
  if (state.role.type !== "leader") return;
  startTransfer(core, undefined);
  if (state.role.transfer) advanceTransfer(core);
  else becomeFollower(core, state.term, null, "storage-stalled");
}
