import type { Core } from "./core.ts";
import { trace } from "./core.ts";
import { onElectionDeadline } from "./election.ts";
import { giveUpIfDue } from "./hibernation.ts";
import { advanceMembers } from "./member-changes.ts";
import { quiescenceAt } from "./quiescence.ts";
import { excludePause, onLeaderDeadline, quorumContactDeadline } from "./replication.ts";
import { deferredUntil } from "./thrifty.ts";
import { onTransferDeadline } from "./transfer.ts";

/** The host keeps one timer for a Raft instance. This file computes when that timer is due, and handles it when it fires. */

export function nextDeadline(core: Core): number {
  const { role, quiet, giveUpAt } = core.state;
  const promised = promisedDeadline(core);
  if (role.type !== "leader") return quiet ? promised : Math.min(promised, giveUpAt);
  return Math.min(promised, role.commitNoticeAt, deferredUntil(core, role), quiescenceAt(core, role));
}

/**
 * Returns the earliest of the election, heartbeat, check-quorum and transfer deadlines. If the timer fires long after this
 * time, `onDeadline` concludes that the process was paused. Other deadlines, such as that of deferred entries, are not used
 * for that test.
 */
function promisedDeadline(core: Core): number {
  const { state } = core;
  if (state.quiet) return Number.POSITIVE_INFINITY;
  if (state.role.type !== "leader") return state.electionDeadline;
  return Math.min(
    state.role.heartbeatDeadline,
    quorumContactDeadline(core, state.role),
    state.role.transfer?.deadline ?? Number.POSITIVE_INFINITY,
  );
}

export function onDeadline(core: Core): void {
  const { state, settings } = core;
  if (giveUpIfDue(core)) return;
  // If it is time to quiesce, send a heartbeat now, because heartbeats carry the leader's request to quiesce.
  if (state.role.type === "leader" && quiescenceAt(core, state.role) <= state.now)
    state.role.heartbeatDeadline = Math.min(state.role.heartbeatDeadline, state.now);
  const lateMs = state.now - promisedDeadline(core);
  if (lateMs < 0) return;
  if (lateMs > settings.heartbeatMs && !state.lateWakeGranted) {
    onLateWake(core, lateMs);
    return;
  }
  state.lateWakeGranted = false;
  if (state.role.type === "leader") {
    onTransferDeadline(core);
    if (onLeaderDeadline(core)) advanceMembers(core);
  } else if (state.electionDeadline <= state.now) {
    onElectionDeadline(core);
  }
}

/**
 * This node was paused (a slow disk, a stopped process), and its peers' messages may be waiting to be read. It
 * postpones its deadlines once, so that it reads those messages before it treats a peer as dead.
 */
function onLateWake(core: Core, lateMs: number): void {
  const { state, settings } = core;
  state.lateWakeGranted = true;
  trace(core, { type: "late-wake", lateMs });
  if (state.role.type === "leader") {
    excludePause(core, state.role, lateMs);
    if (state.role.transfer) state.role.transfer.deadline = state.now + settings.heartbeatMs;
    state.role.heartbeatDue = true;
    state.role.heartbeatDeadline = state.now + settings.heartbeatMs;
  } else {
    state.electionDeadline = state.now + settings.heartbeatMs;
  }
}
